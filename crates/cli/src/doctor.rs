//! Doctor: `dui doctor` finds out why nodes do not find one another, and what to
//! do.
//!
//! If a node runs on this host, the command asks that node for a diagnosis. Only the node itself
//! can see which packets reach its sockets. If no node runs, for example after a failed start, the
//! command examines the host directly. In this case, the command uses the settings that `dui run`
//! would use.

use std::io::Write;

use clap::CommandFactory;
use dui_client::{Check, CheckState, Client, Diagnosis, Error, Finding};
use dui_node::PeerPlace;

use crate::args::{Ask, Cli, DoctorArgs};
use crate::ask;
use crate::bug_report::BugReport;
use crate::context::chosen;
use crate::failure::{FAILED, Failure};
use crate::screen::Screen;
use crate::settings::{Loaded, load_for};
use crate::table::{Cell, Layout, Table};
use crate::text::{Paint, Text, wrap};
use crate::{local, token};

/// Examines whether this host can connect to other nodes, and prints the diagnosis. The exit code
/// is 0 if nothing is wrong.
pub(crate) async fn doctor(args: DoctorArgs) -> Result<u8, Failure> {
    let loaded = load_for(&args.flags, args.config.as_deref(), Cli::command);
    let join = loaded
        .iter()
        .flat_map(|it| it.settings.join.value.as_slice());
    let (join, mut report) = (
        Vec::from_iter(join.map(PeerPlace::to_string)),
        BugReport::default(),
    );
    let found = match running(&args, &loaded).await {
        Ok(Some(client)) if args.report.is_some() => report.gather(&client, &join).await,
        Ok(Some(client)) => client.doctor(&join).await.map_err(Failure::from),
        Ok(None) => {
            report.note_no_node(loaded.as_ref().ok());
            Ok(examined(loaded).await)
        }
        Err(failure) => Err(failure),
    };
    // A node that is too ill for a diagnosis needs a report most.
    let written = args.report.as_ref().map(|path| report.write(&found, path));
    let found = found?;
    let screen = Screen::stdout();
    screen.answer(args.json, &found, || picture(&found, screen.layout()))?;
    written.transpose()?;
    Ok(if found.healthy { 0 } else { FAILED })
}

/// A client of the running node. Returns `None` if no node answers.
async fn running(
    args: &DoctorArgs,
    loaded: &Result<Loaded, Vec<String>>,
) -> Result<Option<Client>, Failure> {
    let settings = loaded.as_ref().ok().map(|loaded| &loaded.settings);
    if let Some(ask) = of_context(args)? {
        return Ok(Some(ask::client(&ask)?));
    }
    // The setting `token_file` may point to the file that a node uses to check tokens. Such a file
    // has hashes but no token. In that case, `token::read` returns `None`, and the file is ignored.
    let file = settings.and_then(|settings| settings.token_file.value.as_deref());
    let token = file.and_then(|path| token::read(path).ok().flatten());
    let token = token.or_else(|| token::of_environment().ok().flatten());
    let mut addresses = ask::given(&args.address);
    if addresses.is_empty() {
        let port = settings.map(|settings| &settings.client_port);
        addresses.push(match port.filter(|port| port.asked()) {
            Some(port) => format!("127.0.0.1:{}", port.value.0),
            None => local::usual(),
        });
    }
    let client = ask::client_at(&addresses, &args.address, token)?;
    match client.this().await {
        Ok(_) => {}
        Err(error @ (Error::Problem(_) | Error::Untrusted { .. })) => return Err(error.into()),
        Err(error) => {
            // If stderr is closed, this line is lost. The diagnosis is still
            // printed.
            let error = crate::host_node::explain(&error);
            let line = Text::line(format!("dui: {error}; examining this host instead"));
            let _ = std::io::stderr().write_all(line.as_str().as_bytes());
            return Ok(None);
        }
    }
    Ok(Some(client))
}

/// `None` unless a context or an outer command names the node. Whoever passes the settings
/// of a node means this host.
fn of_context(args: &DoctorArgs) -> Result<Option<Ask>, Failure> {
    let context = args.context.clone().filter(|it| !it.is_empty());
    let means_host = args.config.is_some()
        || args
            .flags
            .names()
            .any(|it| !["join", "token-file"].contains(&it));
    let is_meant = context.is_some()
        || ask::inherited("DUI_ADDR").is_some()
        || !means_host && ask::given(&args.address).is_empty() && chosen(None)?.is_some();
    Ok(is_meant.then(|| Ask {
        address: args.address.clone(),
        context,
        token_file: args.flags.get("token-file").map(Into::into),
        ..Ask::default()
    }))
}

/// Makes a diagnosis in this process, without a running node.
async fn examined(loaded: Result<Loaded, Vec<String>>) -> Diagnosis {
    let loaded = match loaded {
        Ok(loaded) => loaded,
        Err(problems) => return unusable(problems),
    };
    match loaded
        .config
        .read_keys()
        .and_then(|keys| loaded.config.options(keys))
    {
        Ok(options) => {
            let tcp: Vec<_> = loaded.config.tcp_ports().collect();
            dui_api::diagnosis(&dui_node::examine_here(options, &tcp).await)
        }
        Err(problem) => unusable(vec![problem]),
    }
}

/// The diagnosis for invalid settings. No node could start with such settings.
fn unusable(problems: Vec<String>) -> Diagnosis {
    let finding = |detail: String| Finding {
        code: "configuration".into(),
        subject: "the settings of this node".into(),
        detail,
        remedy: "correct the setting; `dui run --print-config` shows the current values".into(),
    };
    Diagnosis {
        healthy: false,
        findings: problems.into_iter().map(finding).collect(),
        notes: Vec::new(),
        checks: vec![Check {
            name: "sockets".into(),
            subject: "this node".into(),
            state: CheckState::Wrong,
            detail: "the other checks need valid settings".into(),
        }],
    }
}

/// Renders the checks as a table, followed by each problem with its remedy.
fn picture(found: &Diagnosis, layout: Layout) -> Text {
    let mut table = Table::new(&["CHECK", "RESULT", "ABOUT", "WITH"]);
    for check in &found.checks {
        let (word, paint) = match check.state {
            CheckState::Ok => ("ok", Paint::Good),
            CheckState::Wrong => ("wrong", Paint::Bad),
            CheckState::Skipped => ("not checked", Paint::Dim),
        };
        table.row(vec![
            check.name.as_str().into(),
            Cell::painted(word, paint),
            Cell::prose(&check.detail),
            Cell::prose(&check.subject),
        ]);
    }
    let mut text = table.render(layout);
    for finding in &found.findings {
        text.push(paragraph(&finding.code, finding, layout));
    }
    for note in &found.notes {
        text.push(paragraph("note", note, layout));
    }
    if found.healthy {
        let nobody = found
            .checks
            .iter()
            .any(|check| check.name == "answers" && check.state == CheckState::Skipped);
        text.push(Text::line(""));
        text.push(Text::line(if nobody {
            "Nothing is wrong here. The remaining checks need another node, and no other node was \
             found."
        } else {
            "Nothing is wrong, as far as was checked."
        }));
    }
    text
}

/// A problem or a note, with its title and its remedy.
fn paragraph(head: &str, finding: &Finding, layout: Layout) -> Text {
    let Layout {
        columns, colour, ..
    } = layout;
    let mut text = Text::line("");
    let head = format!("{head}: {}", finding.subject);
    for (place, line) in wrap(&head, columns).iter().enumerate() {
        let paint = if place == 0 {
            Paint::Bold
        } else {
            Paint::Plain
        };
        text.push(Text::painted([(line.as_str(), paint)], colour));
    }
    for (mark, part) in [("  ", &finding.detail), ("  → ", &finding.remedy)] {
        let indent = mark.chars().count();
        for (place, line) in wrap(part, columns.saturating_sub(indent))
            .iter()
            .enumerate()
        {
            let lead = if place == 0 {
                mark.to_owned()
            } else {
                " ".repeat(indent)
            };
            text.push(Text::line(lead + line));
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::table::tests::pipe;

    #[test]
    fn findings_are_shown_whole_and_fit_80_columns() {
        let mut found = unusable(vec![format!(
            "the key file /etc/dui/{} is none",
            "x ".repeat(200)
        )]);
        found.findings[0].subject = "n02\x1b[2J (10.0.0.2:7781)".into();
        let text = picture(&found, pipe(80));
        let text = text.as_str();
        for line in text.lines() {
            assert!(line.chars().count() <= 80, "{line}");
        }
        assert!(text.contains("configuration: n02"), "{text}");
        assert!(text.contains("  → correct the setting"), "{text}");
        assert!(!text.contains('\x1b'), "{text}");
    }

    #[test]
    fn a_lone_node_is_told_that_there_was_nobody_to_try_with() {
        let check = Check {
            name: "answers".into(),
            subject: String::new(),
            state: CheckState::Skipped,
            detail: "no other node was found".into(),
        };
        let found = Diagnosis {
            healthy: true,
            findings: Vec::new(),
            notes: Vec::new(),
            checks: vec![check],
        };
        let text = picture(&found, pipe(80));
        assert!(text.as_str().contains("and no other node was found"));
    }

    #[test]
    fn a_note_is_shown_and_nothing_is_wrong_all_the_same() {
        let note = Finding {
            code: "other_cluster".into(),
            subject: "10.0.0.9:7781".into(),
            detail: "it belongs to another cluster, 'blue'".into(),
            remedy: "nothing".into(),
        };
        let found = Diagnosis {
            healthy: true,
            findings: Vec::new(),
            notes: vec![note],
            checks: Vec::new(),
        };
        let text = picture(&found, pipe(80));
        let text = text.as_str();
        assert!(
            text.contains("note: 10.0.0.9:7781\n  it belongs to"),
            "{text}"
        );
        assert!(text.ends_with("Nothing is wrong, as far as was checked.\n"));
    }
}
