"""Tests of the fence: rustdoc describes tiny crates, in which items cross it on purpose."""

import os
import pathlib
import subprocess
import tempfile
import unittest

from tests.compat import build, fence

RELEASED = {
    "dui_low": """
        #[non_exhaustive] pub struct Old { pub size: u8 }
        #[non_exhaustive] pub enum Kind { First }
        pub struct Moved(pub u8);
        pub struct Exported(u8);
        pub trait Job {}
        #[doc(hidden)] pub fn revealed() {}
    """,
    "dui_client": "pub struct Answer { pub text: String }",
}
TODAY = {
    "dui_base": "#[doc(hidden)] pub mod inner { pub struct Moved(pub u8); pub struct Rigid; }",
    "dui_low": """
        #[derive(Clone)] #[non_exhaustive]
        pub struct Old { pub size: u8, pub field: u8, #[doc(hidden)] pub hidden: u8, private: u8 }
        impl Old { pub fn size() {} pub(crate) fn private() {} #[doc(hidden)] pub fn plumbing() {} }
        impl Old { pub fn hidden() {} }
        macro_rules! accessors { () => { impl Old { pub fn set_hidden() {} pub fn set_size() {} } } }
        accessors!();
        #[doc(hidden)] impl Old { pub fn in_hidden_block() {} }
        #[non_exhaustive] pub enum Kind { First, Second, #[doc(hidden)] Hidden }
        pub struct Exported(u8);
        impl Exported { pub fn added_by_dui() {} }
        pub trait Job { fn provided() {} }
        pub fn revealed() {}
        mod private { pub fn unreachable() {} pub fn hidden_use() {} #[doc(hidden)] pub fn hidden_target() {} }
        mod glob { pub const GLOBBED: u8 = 0; pub use super::*; }
        #[doc(hidden)] pub mod plumbing { pub fn inside() {} pub fn lifted() {} }
        #[doc(hidden)] pub use private::hidden_use;
        pub use {dui_base::inner::Moved, glob::*, plumbing::lifted, private::hidden_target, std::time::Duration};
    """,
    "dui_client": "pub struct Answer { pub text: String } pub struct Pair(pub u8, pub u8); pub fn new() {}",
    "dui": """
        pub use {dui_base::inner::Rigid, dui_low::Exported, dui_low::Moved as Renamed};
        pub enum Closed { One }
        pub struct Open { pub size: u8 }
        #[non_exhaustive] pub enum Error { Low(dui_low::Old) }
        #[doc(hidden)] pub struct Plumbing;
        pub struct Server { old: dui_low::Old }
        impl Server {
            pub fn fine(_: dui_low::Moved, _: std::time::Duration) -> Self { loop {} }
            pub fn nested() -> Option<Vec<dui_low::Kind>> { None }
            pub fn bound<T: dui_low::Job>(_: T) {}
            pub fn own(_: Plumbing) {}
            #[doc(hidden)] pub fn hidden(_: dui_low::Old) {}
        }
        impl From<Plumbing> for Server { fn from(_: Plumbing) -> Self { loop {} } }
        impl Iterator for Server { type Item = dui_client::Answer; fn next(&mut self) -> Option<Self::Item> { None } }
    """,
}


def describe(case: type[unittest.TestCase], crates: dict[str, str]) -> pathlib.Path:
    """A directory with rustdoc's descriptions of these sources. Each crate can use those before it."""
    directory = pathlib.Path(case.enterClassContext(tempfile.TemporaryDirectory()))
    flags = ["--edition=2024", "--crate-type=lib", "--out-dir=.", "-L."]
    for name, source in crates.items():
        (directory / f"{name}.rs").write_text(source)
        for tool in "rustc --emit=metadata --cap-lints=allow", f"rustdoc {build.JSON_FLAGS}":
            subprocess.run([*tool.split(), *flags, f"{name}.rs"], cwd=directory, check=True,
                           env=os.environ | {"RUSTC_BOOTSTRAP": "1"})
        flags.append(f"--extern={name}")
    return directory


class Fence(unittest.TestCase):
    @classmethod
    def setUpClass(cls) -> None:
        crossings = fence.crossings(describe(cls, TODAY), [describe(cls, RELEASED)])
        cls.found = [line.partition(": ")[0] for line in crossings]

    def reports(self, words: str, expected: list[str]) -> None:
        self.assertCountEqual([line.removesuffix(words) for line in self.found if words in line], expected)

    def test_a_lower_crate_shows_nothing_new(self) -> None:
        new = "Old::field Old::size() Kind::Second Job::provided() revealed() GLOBBED lifted() Duration"
        new += " Old::hidden() Old::set_size()"
        self.reports(" is new", [f"dui_low::{name}" for name in new.split()])

    def test_a_new_type_can_grow(self) -> None:
        self.reports(" cannot grow", ["dui::Closed", "dui::Open", "dui::Rigid", "dui_client::Pair"])

    def test_dui_exports_what_its_signatures_name(self) -> None:
        self.reports(" names ", [
            "dui::Error::Low::0 names dui_low::Old",
            "dui::Server names dui_client::Answer",
            "dui::Server::bound() names dui_low::Job",
            "dui::Server::nested() names dui_low::Kind",
            "dui::Server::own() names dui::Plumbing",
        ])
