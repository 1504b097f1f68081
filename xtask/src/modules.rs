//! Modules: for each name that a file uses, finds the file that defines this name.
//!
//! A file can import a name directly, through a `pub use` in another file, or through a glob. In
//! each case, the result is the file that defines the name, and not a file that re-exports it.

use std::collections::{BTreeMap, BTreeSet};

use crate::rust::{shipped, tokens};

/// For each pair of files: the names that the first file imports from the second.
pub type Imports = BTreeMap<(String, String), BTreeSet<String>>;

/// The largest number of steps to resolve a name. Without a limit, a search might never end,
/// because two files can re-export each other's names.
const STEPS_MAX: usize = 16;
/// The keywords that come before the name of an item.
const ITEMS: &[&str] = &[
    "fn", "struct", "enum", "union", "trait", "type", "const", "static",
];

/// A module with its own file, or a module inside a file.
#[derive(Default)]
struct Module {
    file: String,
    parent: Option<usize>,
    children: BTreeMap<String, usize>,
    /// The items that this module defines.
    items: BTreeSet<String>,
    uses: Vec<Use>,
    /// The paths that appear outside `use` statements, such as `probe::start` in a call.
    paths: Vec<Vec<String>>,
    /// All words that appear in the code outside `use` statements.
    words: BTreeSet<String>,
}

/// One imported name. A glob has the name `*`.
struct Use {
    path: Vec<String>,
    name: String,
    /// Whether other modules can import the name from here (`pub use`).
    passes_on: bool,
}

/// What a path refers to.
#[derive(Clone, Copy)]
enum Target {
    Module(usize),
    /// An item. The number is the index of the module that defines the item.
    Item(usize),
    /// Another crate, or a name that is built into Rust.
    Outside,
}

/// All modules of one crate.
pub struct Crate(Vec<Module>);

impl Crate {
    /// Reads the files of a crate, without its tests. The paths are relative to `src`.
    pub fn new<'a>(files: impl IntoIterator<Item = (&'a str, &'a str)>) -> Self {
        let mut modules = Self(vec![Module::default()]);
        for (path, source) in files {
            let names = path.trim_end_matches(".rs").split('/');
            let mut module = 0;
            for name in names.filter(|name| !matches!(*name, "lib" | "main" | "mod")) {
                module = modules.child(module, name);
            }
            path.clone_into(&mut modules.0[module].file);
            let code = shipped(source);
            let tokens: Vec<_> = tokens(&code).into_iter().map(|(_, token)| token).collect();
            modules.read(module, &tokens);
        }
        modules
    }

    /// All imports between the files.
    pub fn imports(&self) -> Imports {
        let mut imports = Imports::new();
        for (at, module) in self.0.iter().enumerate() {
            let mut import = |target: Option<Target>, name: &str| {
                if let Some(Target::Item(from)) = target
                    && self.0[from].file != module.file
                {
                    let files = (module.file.clone(), self.0[from].file.clone());
                    imports.entry(files).or_default().insert(name.to_owned());
                }
            };
            for path in &module.paths {
                // Find the path segment that is the name of the item. The path can continue with a
                // variant or an associated item. Such later segments are not part of the recorded
                // name.
                let whole = self.resolve(at, path, 0);
                let item = (1..=path.len()).find(|&end| {
                    matches!(self.resolve(at, &path[..end], 0), Some(Target::Item(_)))
                });
                import(whole, &path[item.unwrap_or(path.len()) - 1]);
            }
            for used in &module.uses {
                let target = self.resolve(at, &used.path, 0);
                if used.name != "*" {
                    if !used.passes_on || module.words.contains(&used.name) {
                        import(target, &used.name);
                    }
                } else if let Some(Target::Module(from)) = target {
                    for word in module.words.difference(&module.items) {
                        import(self.find(from, word, true, 0), word);
                    }
                } else {
                    import(target, "*"); // the variants of an enum
                }
            }
        }
        imports
    }

    fn child(&mut self, parent: usize, name: &str) -> usize {
        if let Some(child) = self.0[parent].children.get(name) {
            return *child;
        }
        let child = self.0.len();
        self.0[parent].children.insert(name.to_owned(), child);
        self.0.push(Module {
            file: self.0[parent].file.clone(),
            parent: Some(parent),
            ..Module::default()
        });
        child
    }

    /// Reads the code of a file, and of the modules inside it.
    fn read(&mut self, file: usize, tokens: &[&str]) {
        // The modules that enclose the current token, each with the depth of its braces.
        let mut open = vec![(file, 0)];
        let (mut depth, mut at) = (0, 0);
        while at < tokens.len() {
            let (module, top) = open[open.len() - 1];
            match tokens[at..] {
                ["use", ref rest @ ..] => {
                    let passes_on = at > 0 && matches!(tokens[at - 1], "pub" | ")");
                    let length = rest.iter().take_while(|token| **token != ";").count();
                    let mut uses = Vec::new();
                    read_use(&rest[..length], &[], passes_on, &mut uses);
                    self.0[module].uses.extend(uses);
                    at += length + 1;
                }
                ["mod", name, "{", ..] => {
                    depth += 1;
                    open.push((self.child(module, name), depth));
                    at += 3;
                }
                ["{", ..] => {
                    depth += 1;
                    at += 1;
                }
                ["}", ..] => {
                    if open.len() > 1 && depth == top {
                        open.pop();
                    }
                    depth -= 1;
                    at += 1;
                }
                [first, ..] if is_word(first) => {
                    let module = &mut self.0[module];
                    let defines = depth == top && at > 0 && ITEMS.contains(&tokens[at - 1]);
                    let macro_name = at > 1 && tokens[at - 2] == "macro_rules";
                    if defines || macro_name {
                        module.items.insert(first.to_owned());
                    }
                    let path = read_path(&tokens[at..]);
                    at += path.len() * 2 - 1;
                    module.words.insert(first.to_owned());
                    if path.len() > 1 {
                        module.paths.push(path);
                    }
                }
                // Skip `..` in a range, a struct pattern or a struct update. A path can follow the
                // dots. Without this match arm, the next arm would wrongly treat that path as a
                // field.
                [".", ".", ..] => at += 2,
                // Skip a name after `.` or `::`. It is a field, a method, or the end of
                // `<T as Trait>::name`. So it is not the name of a module.
                ["." | "::", name, ..] if is_word(name) => at += 2,
                _ => at += 1,
            }
        }
    }

    /// Finds what a path in this module refers to.
    fn resolve(&self, module: usize, path: &[String], steps: usize) -> Option<Target> {
        let mut here = Target::Module(module);
        for (at, name) in path.iter().enumerate() {
            let Target::Module(module) = here else {
                return Some(here); // a variant, or an associated item
            };
            let next = match name.as_str() {
                "crate" => Some(Target::Module(0)),
                "self" => Some(here),
                "super" => self.0[module].parent.map(Target::Module),
                name => self.find(module, name, at + 1 == path.len(), steps),
            };
            here = match next {
                Some(next) => next,
                None if at == 0 => Target::Outside,
                None => return None,
            };
        }
        Some(here)
    }

    /// Finds a name in a module. A child module and an item can have the same name. In that case,
    /// `last` decides. If the name is the last segment of its path, the result is the item.
    /// Otherwise the result is the child module.
    fn find(&self, module: usize, name: &str, last: bool, steps: usize) -> Option<Target> {
        if steps > STEPS_MAX {
            return None;
        }
        let here = &self.0[module];
        let child = here.children.get(name).copied().map(Target::Module);
        if child.is_some() && !last {
            return child;
        }
        if here.items.contains(name) {
            return Some(Target::Item(module));
        }
        let mut through = None;
        for used in here.uses.iter().filter(|used| used.name == name) {
            // Increment `steps` here. Without this increment, `use self::name::name` would cause
            // endless recursion.
            let target = self.resolve(module, &used.path, steps + 1);
            if matches!(target, Some(Target::Item(_))) == last || through.is_none() {
                through = target.or(through);
            }
        }
        through.or(child).or_else(|| {
            let globs = here.uses.iter().filter(|used| used.name == "*");
            globs
                .filter_map(|glob| match self.resolve(module, &glob.path, steps + 1) {
                    Some(Target::Module(from)) if from != module => {
                        self.find(from, name, last, steps + 1)
                    }
                    _ => None,
                })
                .next()
        })
    }
}

/// Reads the tokens between `use` and `;`. These tokens can contain groups in braces.
fn read_use(tokens: &[&str], before: &[String], passes_on: bool, found: &mut Vec<Use>) {
    let mut path = before.to_vec();
    let mut at = 0;
    while let Some(token) = tokens.get(at) {
        match *token {
            "{" => {
                for part in group(&tokens[at + 1..]) {
                    read_use(part, &path, passes_on, found);
                }
                return;
            }
            "*" | "as" => break,
            "::" => {}
            // `a::{self}` means `a`.
            "self" if !path.is_empty() => {}
            name => path.push(name.to_owned()),
        }
        at += 1;
    }
    let name = match tokens.get(at..) {
        Some(["*", ..]) => "*".to_owned(),
        Some(["as", name, ..]) => (*name).to_owned(),
        _ => path.last().cloned().unwrap_or_default(),
    };
    if !path.is_empty() {
        found.push(Use {
            path,
            name,
            passes_on,
        });
    }
}

/// Splits a `use` group in braces at its top-level commas. `tokens` begins after the opening brace.
fn group<'a, 'b>(tokens: &'a [&'b str]) -> Vec<&'a [&'b str]> {
    let (mut depth, mut start, mut parts) = (0, 0, Vec::new());
    for (at, token) in tokens.iter().enumerate() {
        match *token {
            "{" => depth += 1,
            "}" if depth > 0 => depth -= 1,
            "," if depth > 0 => {}
            "," | "}" => {
                parts.push(&tokens[start..at]);
                start = at + 1;
                if *token == "}" {
                    break;
                }
            }
            _ => {}
        }
    }
    parts.retain(|part| !part.is_empty());
    parts
}

/// Reads a path that begins with the first token.
fn read_path(tokens: &[&str]) -> Vec<String> {
    let mut path = vec![tokens[0].to_owned()];
    while let Some(["::", name, ..]) = tokens.get(path.len() * 2 - 1..)
        && is_word(name)
    {
        path.push((*name).to_owned());
    }
    path
}

fn is_word(token: &str) -> bool {
    token.starts_with(|c: char| c.is_alphanumeric() || c == '_')
}
