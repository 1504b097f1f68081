//! Recover: `dui recover`, with which an operator repairs a cluster.

use dui_client::{Recovered, Refounded, SharedChoice};

use crate::args::RecoverArgs;
use crate::ask::common::client::client_of_one;
use crate::ask::common::confirm::ask;
use crate::failure::Failure;
use crate::screen::Screen;
use crate::text::Text;

const QUORUM: &str = "\
This manager creates a new cluster from its own copy of the state. Changes that
are missing in this copy are lost. Do it only if most of the voting managers are
permanently lost: if they come back, there are two clusters.
Do it on the manager that shows the highest MATCHED for itself in \"dui managers\".";

const RESET: &str = "\
This manager drops its vote and its part of the managers' log. After a restart
it has a new id. Its shared entries stay. Do it only in one of two cases:
most managers of its cluster have permanently lost their disks, or its cluster
was recovered on another manager. Otherwise the cluster loses a vote.";

/// Runs `dui recover`: asks one node to perform a recovery action. The flags select the action.
pub(crate) async fn recover(args: RecoverArgs) -> Result<(), Failure> {
    let client = client_of_one(&args.ask)?;
    let (machine, text) = if let Some(choice) = args.shared {
        let recovered = client.recover_shared(choice).await?;
        (Text::json(&recovered)?, shared(&recovered))
    } else if args.quorum {
        ask(QUORUM, args.yes)?;
        let refounded = client.recover_quorum(args.force).await?;
        (Text::json(&refounded)?, created(&refounded))
    } else if args.reset {
        ask(RESET, args.yes)?;
        let reset = client.recover_reset().await?;
        let text = Text::line(format!(
            "the id {} is given up: start this node again now, and it gets a new id",
            reset.id
        ));
        (Text::json(&reset)?, text)
    } else {
        let abandoned = client.abandon_bootstrap().await?;
        let text = Text::line("the proposal to create a cluster is abandoned");
        (Text::json(&abandoned)?, text)
    };
    let text = if args.json { machine } else { text };
    Ok(Screen::stdout().print(&text)?)
}

fn shared(Recovered { shared, entries }: &Recovered) -> Text {
    Text::line(match shared {
        SharedChoice::Keep => {
            format!("kept {entries} shared entries; the other side will copy them")
        }
        SharedChoice::Discard => {
            format!("gave up {entries} shared entries; the entries of the other side replace them")
        }
    })
}

fn created(refounded: &Refounded) -> Text {
    let mut text = Text::line(format!(
        "this manager created cluster {}, which replaces {};",
        refounded.cluster_id, refounded.recovered_from
    ));
    text.push(Text::line(format!(
        "revisions rise from {} to {}",
        refounded.revision_before, refounded.revision
    )));
    text.push(Text::line(
        "managers that run join it by themselves and vote: keep their data. Start only new ones with empty data directories",
    ));
    if refounded.records_unknown > 0 {
        text.push(Text::line(format!(
            "the last {} records of its log are kept, but a majority may never have agreed on them",
            refounded.records_unknown
        )));
    }
    text
}
