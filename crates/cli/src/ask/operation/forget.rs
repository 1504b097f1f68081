//! Forget: `dui forget` removes a member that is gone for good.

use crate::args::ForgetArgs;
use crate::ask::common::client::client;
use crate::failure::Failure;
use crate::screen::Screen;
use crate::stderr;
use crate::text::Text;

/// Removes a member permanently.
pub(crate) async fn forget(args: ForgetArgs) -> Result<(), Failure> {
    let member = client(&args.ask)?.forget(&args.node, args.force).await?;
    let text = || {
        Text::line(match (&*member.name, &member.id) {
            ("", id) => format!("{id} is forgotten"),
            (name, id) => format!("{name} ({id}) is forgotten"),
        })
    };
    Screen::stdout().answer(args.json, &member, text)?;
    if !args.json {
        stderr::write(
            "Its host keeps the keys, and can return as a new node. \"dui expel\" shuts a host out.\n",
        );
    }
    Ok(())
}
