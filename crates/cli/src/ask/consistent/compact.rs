//! Compact: `dui compact` drops the old history of the consistent entries.

use crate::args::CompactArgs;
use crate::ask::common::client::client;
use crate::failure::Failure;
use crate::screen::Screen;
use crate::text::Text;

/// Removes old revisions.
pub(crate) async fn compact(args: CompactArgs) -> Result<(), Failure> {
    let kept = client(&args.ask)?.compact(args.revision).await?;
    let text = || Text::line(format!("revisions before {} are gone", kept.revision));
    Screen::stdout().answer(args.json, &kept, text)
}
