//! Settings: everything that users can set for `dui run`. Each setting is defined
//! once.
//!
//! One table has the flag, the `DUI_*` variable, the TOML key, the type, the default and the help
//! text of each setting. The flag parser, the file parser, `--print-config` and `docs/config.md`
//! all use this table, so they always agree. [`mod@load`] decides which source of a setting is
//! used: the flag, the variable, the file, or the default.

mod argument;
mod consul_dir;
mod etcd;
mod file;
mod follow;
mod hint;
mod home;
mod load;
mod print;
mod service;
mod source;
mod table;
mod unknown;
mod value;

pub(crate) use follow::follow;
pub(crate) use hint::as_variables;
#[cfg(test)]
pub(crate) use load::load;
pub(crate) use load::{Flags, Loaded, Way, load_for};
pub(crate) use print::{for_report, print, print_location};
pub(crate) use table::Settings;
pub(crate) use value::{LogFormat, bytes_in};
