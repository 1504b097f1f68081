//! Version: the output of `dui --version`, which `build.rs` composes.

/// The version and the commit, such as `0.2.0 (3f2a9c0d5e6b)`. A `+` follows the commit if the
/// sources differ from it. A build outside of Git has only the version.
pub(crate) fn version() -> &'static str {
    env!("BUILD_VERSION")
}
