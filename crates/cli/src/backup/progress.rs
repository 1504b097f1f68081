//! Progress: shows how much of a backup has passed.

use dui::backup::Title;

use crate::bar::Bar;

pub(super) fn show(title: &Title, bar: &mut Bar, doing: &str) {
    let megabytes = format_args!("{} MB", title.bytes / 1_000_000);
    bar.show(doing, title.progress(), megabytes);
}
