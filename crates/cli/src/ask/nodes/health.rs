//! Health: `dui health` asks whether a node is live or ready, as an orchestrator does.

use dui_client::{Client, Probe};

use crate::args::HealthArgs;
use crate::failure::{FAILED, Failure};
use crate::local;
use crate::screen::Screen;
use crate::text::Text;

/// Checks a node at its health port.
pub(crate) async fn health(args: HealthArgs) -> Result<(), Failure> {
    let given = args.addr.filter(|address| !address.is_empty());
    let client = Client::new(&given.map_or_else(local::health, |it| local::health_at(&it)))?;
    let (probe, answer) = if args.ready {
        (Probe::Ready, "ready")
    } else {
        (Probe::Live, "live")
    };
    // A node that does not answer is not healthy. So every error gives the exit code `FAILED`.
    client.probe(probe).await.map_err(|error| Failure {
        code: FAILED,
        ..error.into()
    })?;
    Ok(Screen::stdout().print(&Text::line(answer))?)
}
