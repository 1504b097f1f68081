"""Tests of the comparison of signatures: rustdoc describes tiny crates, in which types move or are replaced."""

import unittest

from tests.compat import signatures
from tests.harness import test_fence

RELEASED = {
    "dui_low": """
        pub struct Moved { pub size: u8 }
        pub struct Grown { pub size: u8 }
        pub struct Renamed;
        pub struct Split;
        pub mod one { pub struct Twin; pub use crate::Split; }
        pub mod other { pub struct Twin; }
        mod private { pub struct Unnamed; pub type Alias = u8; }
        #[doc(hidden)] pub mod plumbing { pub struct Pipe; pub fn inside(_: u8) {} }

        pub enum Answer { Ours(std::ops::Range<u8>), Same(std::ops::Range<u8>) }
        pub fn foreign() -> Option<std::fmt::Error> { None }
        pub fn twin(_: one::Twin) {}
        pub fn split(_: Split) {}
        pub fn alias(_: private::Alias) {}
        pub fn fine(_: Moved, _: Renamed, _: private::Unnamed, _: plumbing::Pipe, _: u16) {}
        impl Moved { #[doc(hidden)] pub fn hidden(_: u8) {} }
    """,
}
TODAY = {
    "dui_base": """
        #[doc(hidden)] pub mod inner {
            pub struct Moved { pub size: u8 }
            pub struct Grown { pub size: u8, #[doc(hidden)] pub more: u8 }
            pub struct Better;
            pub struct Pipe;
            impl Moved { #[doc(hidden)] pub fn hidden(_: u16) {} pub fn new() {} }
        }
    """,
    "dui_low": """
        pub use dui_base::inner::{Better as Renamed, Grown, Moved};
        pub struct Split;
        pub mod one { pub struct Twin; pub struct Split; }
        pub mod other { pub struct Twin; pub use super::*; }
        mod elsewhere { pub struct Unnamed; pub type Alias = u16; pub struct Range<T>(T); }
        #[doc(hidden)] pub mod plumbing { pub fn inside(_: u16) {} }

        pub enum Answer { Ours(elsewhere::Range<u8>), Same(core::ops::Range<u8>) }
        pub fn foreign() -> Option<std::io::Error> { None }
        pub fn twin(_: other::Twin) {}
        pub fn split(_: Split) {}
        pub fn alias(_: elsewhere::Alias) {}
        pub fn fine(_: Moved, _: Renamed, _: elsewhere::Unnamed, _: dui_base::inner::Pipe, _: elsewhere::Alias) {}
    """,
}


class Signatures(unittest.TestCase):
    @classmethod
    def setUpClass(cls) -> None:
        cls.old, cls.new = (test_fence.describe(cls, crates) / "dui_low.json" for crates in (RELEASED, TODAY))

    def test_another_type_with_the_same_name_is_a_change_and_a_move_is_none(self) -> None:
        expected = ["Answer::Ours::0", "foreign()", "twin()", "split()", "alias()"]
        self.assertCountEqual(signatures.changed(self.old, self.new), expected)

    def test_a_moved_type_may_get_methods_but_no_fields(self) -> None:
        self.assertTrue(signatures.has_only_moved(self.old, self.new, "Moved"))
        self.assertFalse(signatures.has_only_moved(self.old, self.new, "Grown"))
