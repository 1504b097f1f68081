//! Contexts: names for clusters, so that users need not type addresses.

mod store;

use std::path::{Path, PathBuf, absolute};

use dui_client::Client;

pub(crate) use store::{Context, chosen};
use store::{Contexts, place, unknown};

use crate::args::{ContextAdd, ContextCommand};
use crate::failure::Failure;
use crate::local;
use crate::screen::Screen;
use crate::table::{Layout, Table};
use crate::text::Text;

/// Adds, selects, lists or removes contexts.
pub(crate) fn context(command: ContextCommand) -> Result<(), Failure> {
    let path = place()
        .ok_or_else(|| Failure::usage("there is no home directory: set HOME or XDG_CONFIG_HOME"))?;
    let mut contexts = Contexts::load(&path)?;
    let screen = Screen::stdout();
    let told = match command {
        ContextCommand::List { json: false } => {
            return Ok(screen.print(&table(&contexts, screen.layout()))?);
        }
        ContextCommand::List { json: true } => return Ok(screen.print(&Text::json(&contexts)?)?),
        ContextCommand::Add(added) => {
            let text = format!("use it with \"dui context use {}\"", added.name);
            let (name, context) = made(added)?;
            contexts.contexts.insert(name, context);
            text
        }
        ContextCommand::Use { name: Some(name) } => {
            let context = contexts.contexts.get(&name);
            let context = context.ok_or_else(|| unknown(&name))?;
            let text = format!("commands ask {}", context.addr.join(", "));
            contexts.current = Some(name);
            text
        }
        ContextCommand::Use { name: None } => {
            contexts.current = None;
            "commands ask the nodes of this host".into()
        }
        ContextCommand::Remove { name } => {
            let removed = contexts.contexts.remove(&name);
            removed.ok_or_else(|| unknown(&name))?;
            if contexts.current.as_ref() == Some(&name) {
                contexts.current = None;
            }
            format!("{name} is removed")
        }
    };
    contexts.store(&path)?;
    Ok(screen.print(&Text::line(told))?)
}

/// The names of all contexts. The list is empty if the contexts file cannot be used.
pub(crate) fn names() -> Vec<String> {
    let contexts = place().and_then(|path| Contexts::load(&path).ok());
    let contexts = contexts.unwrap_or_default().contexts;
    contexts.into_keys().collect()
}

fn made(added: ContextAdd) -> Result<(String, Context), Failure> {
    let addr: Vec<_> = added.addr.iter().map(|it| local::client(it)).collect();
    // Create a client only to validate the addresses.
    Client::of(&addr)?;
    let path = |path: Option<PathBuf>| path.map(whole).transpose();
    let context = Context {
        addr,
        token_file: path(added.token_file)?,
        ca_file: path(added.ca_file)?,
        client_cert: path(added.client_cert)?,
        client_key: path(added.client_key)?,
    };
    Ok((added.name, context))
}

/// Makes a path absolute, so that it is valid in every directory.
fn whole(path: PathBuf) -> Result<PathBuf, Failure> {
    let failed = |error| Failure::usage(format!("{}: {error}", path.display()));
    absolute(&path).map_err(failed)
}

fn table(contexts: &Contexts, layout: Layout) -> Text {
    let mut table = Table::new(&["NAME", "ADDRESSES", "TOKEN FILE"]);
    for (name, context) in &contexts.contexts {
        let current = contexts.current.as_ref() == Some(name);
        let mark = if current { " *" } else { "" };
        let token = context.token_file.as_deref().map(Path::display);
        table.row(vec![
            format!("{name}{mark}").into(),
            context.addr.join(", ").into(),
            token.map_or("-".into(), |path| path.to_string()).into(),
        ]);
    }
    table.render(layout)
}
