//! Circles: checks that there is no import cycle (*circle*) between the files of a crate.
//!
//! A file in a cycle cannot be read, tested or moved alone. It needs all other files in that cycle.
//! An import always counts as an import from the file that defines the name. A re-export with
//! `pub use` does not change this. So a parent module can re-export names from its child files, and
//! a child can import these names through the parent. But if a parent imports from a child, this
//! child must not import a name that the parent itself defines. These two imports would form a
//! cycle.

use std::collections::{BTreeMap, BTreeSet};

use crate::modules::{Crate, Imports};
use crate::rust::{Tests, shipped};
use crate::tree::File;
use crate::{Complaint, layers};

/// An import that is allowed to be part of a cycle. The three strings are the importing
/// file, the imported file, and the reason for the exception. A path that ends in `/` means
/// every file in that folder.
pub type Exception = (&'static str, &'static str, &'static str);

/// Checks all crates of the repository.
pub fn check(files: &[File], exceptions: &[Exception]) -> Vec<Complaint> {
    let mut imports = Imports::new();
    for (folder, sources) in crates(files) {
        let below = |file: &str| format!("{folder}{file}");
        for ((from, to), names) in Crate::new(sources).imports() {
            imports.insert((below(&from), below(&to)), names);
        }
    }
    let mut complaints = unneeded(&imports, exceptions);
    imports.retain(|(from, to), _| !is_listed(exceptions, from, to));
    complaints.extend(circles(&imports));
    complaints
}

/// A stricter check for the crate in `folder`: its top-level modules form no cycle. Here an import
/// counts for the module that its path names, even if that module only re-exports the item.
pub fn check_modules(files: &[File], folder: &str) -> Vec<Complaint> {
    let Some(sources) = crates(files).remove(folder) else {
        return vec![format!("{folder}: no crate has its sources here")];
    };
    let mut imports = Imports::new();
    for (path, source) in sources {
        let modules = layers::module_path(path);
        let Some(own) = modules.first() else { continue };
        for (_, target) in layers::imports(&shipped(source), modules.len()) {
            if target != *own {
                let pair = (format!("{folder}{own}"), format!("{folder}{target}"));
                imports.entry(pair).or_default().insert(path.to_owned());
            }
        }
    }
    circles(&imports)
}

/// The sources of each crate without its tests, grouped by `src` folder. A `main.rs` next
/// to a `lib.rs` is omitted, because it is a separate crate with a single file.
fn crates(files: &[File]) -> BTreeMap<&str, Vec<(&str, &str)>> {
    let tests = Tests::of(files);
    let mut crates: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for file in files.iter().filter(|file| file.path.ends_with(".rs")) {
        if let Some(at) = file.path.find("/src/")
            && !tests.contain(&file.path)
        {
            let (folder, path) = file.path.split_at(at + "/src/".len());
            crates
                .entry(folder)
                .or_default()
                .push((path, file.text.as_str()));
        }
    }
    for sources in crates.values_mut() {
        if sources.iter().any(|(path, _)| *path == "lib.rs") {
            sources.retain(|(path, _)| *path != "main.rs");
        }
    }
    crates
}

fn is_listed(exceptions: &[Exception], from: &str, to: &str) -> bool {
    exceptions
        .iter()
        .any(|exception| covers(exception, from, to))
}

fn covers((a, b, _): &Exception, from: &str, to: &str) -> bool {
    let is = |name: &str, path: &str| path == name || name.ends_with('/') && path.starts_with(name);
    is(a, from) && is(b, to)
}

/// Finds exceptions that are not needed. To test an exception, this function first removes all
/// imports that the other exceptions allow. Then it looks at the imports that the tested exception
/// allows. The exception is needed only if one of these imports is part of a remaining cycle.
fn unneeded(imports: &Imports, exceptions: &[Exception]) -> Vec<Complaint> {
    let is_needed = |exception: &Exception| {
        let others = exceptions.iter().filter(|other| *other != exception);
        let others: Vec<_> = others.copied().collect();
        let pairs = imports
            .keys()
            .map(|(from, to)| (from.as_str(), to.as_str()));
        let rest: Vec<_> = pairs
            .filter(|(from, to)| !is_listed(&others, from, to))
            .collect();
        let graph = graph(rest.iter().copied());
        let mut covered = rest.iter().filter(|(from, to)| covers(exception, from, to));
        covered.any(|(from, to)| reach(&graph, to).contains(from))
    };
    exceptions
        .iter()
        .filter(|exception| !is_needed(exception))
        .map(|(from, to, _)| {
            format!("{from} -> {to}: closes no circle any more: take it off the list in xtask/src/ratchet.rs")
        })
        .collect()
}

/// Returns one complaint for each import cycle. The complaint lists every import in the cycle.
fn circles(imports: &Imports) -> Vec<Complaint> {
    let graph = graph(
        imports
            .keys()
            .map(|(from, to)| (from.as_str(), to.as_str())),
    );
    let reached: BTreeMap<_, _> = graph
        .keys()
        .map(|file| (*file, reach(&graph, file)))
        .collect();
    let mut seen = BTreeSet::new();
    let mut complaints = Vec::new();
    for (file, all) in &reached {
        let back = |other: &&str| reached.get(other).is_some_and(|of| of.contains(file));
        let circle: BTreeSet<_> = all.iter().copied().filter(back).collect();
        if circle.is_empty() || !seen.insert(circle.clone()) {
            continue;
        }
        let mut text = format!(
            "{} files import one another in a circle: move what both sides need to a file below them",
            circle.len()
        );
        for ((from, to), names) in imports {
            if circle.contains(from.as_str()) && circle.contains(to.as_str()) {
                let names: Vec<_> = names.iter().map(String::as_str).collect();
                text += &format!("\n  {from} -> {to} ({})", names.join(", "));
            }
        }
        complaints.push(text);
    }
    complaints
}

/// The files that each file imports.
type Graph<'a> = BTreeMap<&'a str, Vec<&'a str>>;

fn graph<'a>(imports: impl Iterator<Item = (&'a str, &'a str)>) -> Graph<'a> {
    let mut graph = Graph::new();
    for (from, to) in imports {
        graph.entry(from).or_default().push(to);
    }
    graph
}

/// Returns all files that the file `start` imports, directly or through other files. The
/// result contains `start` itself only if `start` is in a cycle.
fn reach<'a>(graph: &Graph<'a>, start: &str) -> BTreeSet<&'a str> {
    let mut reached = BTreeSet::new();
    let mut next = vec![start];
    while let Some(file) = next.pop() {
        for to in graph.get(file).into_iter().flatten() {
            if reached.insert(*to) {
                next.push(to);
            }
        }
    }
    reached
}

#[cfg(test)]
mod tests {
    use super::*;

    fn complaints(sources: &[(&str, &str)], exceptions: &[Exception]) -> Vec<Complaint> {
        check(&files(sources), exceptions)
    }

    fn files(sources: &[(&str, &str)]) -> Vec<File> {
        let file = |(path, text): &(&str, &str)| File {
            path: format!("x/src/{path}"),
            text: (*text).to_owned(),
        };
        sources.iter().map(file).collect()
    }

    #[test]
    fn a_name_that_is_passed_on_closes_a_circle_of_modules() {
        let files = files(&[
            ("lib.rs", "mod a; mod b;"),
            ("a/mod.rs", "mod c; pub use c::C; use crate::b::B;"),
            ("a/c.rs", "pub struct C;"),
            ("b.rs", "use crate::a::C; pub struct B;"),
        ]);
        assert!(check(&files, &[]).is_empty());
        assert!(check_modules(&files, "x/src/")[0].contains("x/src/b -> x/src/a (b.rs)"));
        assert!(check_modules(&files[..3], "x/src/").is_empty());
    }

    #[test]
    fn two_files_that_import_each_other_are_refused_however_they_do_it() {
        for bad in [
            "use crate::b::B; pub struct A;",
            "use super::b::{self, B}; pub struct A;",
            "use crate::{b::{C, B as D}}; pub struct A;",
            "use crate::b::*; pub struct A(B);",
            "use crate::b; pub struct A; fn f() { b::g() }",
            "use crate::B; pub struct A;",
            "pub struct A; fn f() { crate::b::g() }",
            "pub struct A; fn f() { assert!(super::b::B::new()) }",
            "mod inner { use super::super::b::B; } pub struct A;",
            "pub use crate::b::B; pub struct A(B);",
        ] {
            let sources = [
                ("lib.rs", "mod a; mod b; pub use b::B;"),
                ("a.rs", bad),
                (
                    "b.rs",
                    "use crate::a::A; pub struct B; pub struct C; pub fn g() {}",
                ),
            ];
            let complaints = complaints(&sources, &[]);
            assert_eq!(complaints.len(), 1, "{bad}: {complaints:?}");
            assert!(
                complaints[0].contains("\n  x/src/b.rs -> x/src/a.rs (A)"),
                "{complaints:?}"
            );
        }
    }

    #[test]
    fn a_child_that_uses_what_its_parent_defines_closes_a_circle() {
        let sources = [
            ("lib.rs", "mod a;"),
            ("a/mod.rs", "mod b; pub struct Limit; fn f() { b::g() }"),
            ("a/b.rs", "use super::Limit; pub fn g() {}"),
        ];
        let complaints = complaints(&sources, &[]);
        assert_eq!(complaints.len(), 1);
        let line = "x/src/a/mod.rs -> x/src/a/b.rs (g)";
        assert!(complaints[0].contains(line), "{complaints:?}");
    }

    #[test]
    fn names_that_are_passed_on_and_tests_close_none() {
        let sources = [
            (
                "lib.rs",
                "mod a; pub use a::{B, C}; use std::fmt; pub use a::c;",
            ),
            (
                "a/mod.rs",
                "mod b; pub mod c; pub use b::B; pub use c::*; #[cfg(test)] mod check;",
            ),
            (
                "a/b.rs",
                "use super::C; use crate::fmt; pub struct B;\n#[cfg(test)]\nmod tests { use crate::a::D; }",
            ),
            (
                "a/c.rs",
                "// crate::a::B\npub struct C; fn f() { fmt::g(); self.b.g() }",
            ),
            ("a/check.rs", "use super::B; pub struct D;"),
            ("a/c/tests.rs", "use crate::a::B;"),
        ];
        assert_eq!(complaints(&sources, &[]), Vec::<String>::new());
    }

    #[test]
    fn an_exception_allows_one_import_and_only_while_it_is_needed() {
        let circle = [
            ("lib.rs", "mod a; mod b;"),
            ("a.rs", "use crate::b::B; pub struct A;"),
            ("b.rs", "use crate::a::A; pub struct B;"),
        ];
        let exception = ("x/src/a.rs", "x/src/b.rs", "because");
        assert_eq!(complaints(&circle, &[exception]), Vec::<String>::new());
        let folder = ("x/src/", "x/src/b.rs", "because");
        assert_eq!(complaints(&circle, &[folder]), Vec::<String>::new());
        let line = [circle[0], circle[1], ("b.rs", "pub struct B;")];
        assert!(complaints(&line, &[exception])[0].contains("off the list"));
    }
}
