//! Contexts: names for clusters, so that users need not type addresses.

mod store;

use std::fs;
use std::path::{Path, PathBuf, absolute};

use dui::files::save::save;
use dui_client::Client;
use dui_trust::join_token::{JoinToken, Kind};
use dui_trust::secrets::id_of;

pub(crate) use store::{Context, chosen};
use store::{Contexts, place, unknown};

use crate::args::{ContextAdd, ContextCommand};
use crate::failure::Failure;
use crate::local;
use crate::screen::Screen;
use crate::table::{Layout, Table};
use crate::text::Text;

/// The directory beside the file of contexts in which this command keeps tokens.
const TOKENS: &str = "context-tokens";

/// Adds, selects, lists or removes contexts.
pub(crate) fn context(command: ContextCommand) -> Result<(), Failure> {
    let path = place()
        .ok_or_else(|| Failure::usage("there is no home directory: set HOME or XDG_CONFIG_HOME"))?;
    let mut contexts = Contexts::load(&path)?;
    let screen = Screen::stdout();
    let mut dropped = None;
    let told = match command {
        ContextCommand::List { json: false } => {
            return Ok(screen.print(&table(&contexts, screen.layout()))?);
        }
        ContextCommand::List { json: true } => return Ok(screen.print(&Text::json(&contexts)?)?),
        ContextCommand::Add(added) => {
            let is_ready = added.token.is_some();
            let (name, context) = made(added, &path)?;
            let mut text = format!("use it with \"dui context use {name}\"");
            if is_ready {
                (text, contexts.current) = (
                    format!("commands ask {}", context.addr.join(", ")),
                    Some(name.clone()),
                );
            }
            dropped = contexts.contexts.insert(name, context);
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
            dropped = Some(
                contexts
                    .contexts
                    .remove(&name)
                    .ok_or_else(|| unknown(&name))?,
            );
            if contexts.current.as_ref() == Some(&name) {
                contexts.current = None;
            }
            format!("{name} is removed")
        }
    };
    contexts.store(&path)?;
    if let Some(file) = dropped.and_then(|it| it.token_file)
        && file.parent() == Some(&path.with_file_name(TOKENS))
        && contexts
            .contexts
            .values()
            .all(|it| it.token_file.as_ref() != Some(&file))
    {
        _ = fs::remove_file(ca_beside(&file));
        _ = fs::remove_file(file);
    }
    Ok(screen.print(&Text::line(told))?)
}

/// The file with the authority of a context that has only its digest. Programs other than dui need
/// it. `client` must be of that context.
pub(crate) async fn ca_file(name: &str, client: &Client) -> Option<PathBuf> {
    let (_, context) = chosen(Some(name)).ok()??;
    let file = ca_beside(&context.token_file?);
    if fs::File::open(&file).is_err() {
        save(&file, client.protection().await.ok()?.ca?.as_bytes()).ok()?;
    }
    Some(file)
}

fn ca_beside(token_file: &Path) -> PathBuf {
    token_file.with_extension("pem")
}

/// The names of all contexts. The list is empty if the contexts file cannot be used.
pub(crate) fn names() -> Vec<String> {
    let contexts = place().and_then(|path| Contexts::load(&path).ok());
    let contexts = contexts.unwrap_or_default().contexts;
    contexts.into_keys().collect()
}

fn made(mut added: ContextAdd, place: &Path) -> Result<(String, Context), Failure> {
    let join_token = added.token.as_deref().map(join_token).transpose()?;
    if let Some(join_token) = join_token.as_ref().filter(|_| added.addr.is_empty()) {
        added.addr.clone_from(&join_token.addresses);
    }
    let addr: Vec<_> = added.addr.iter().map(|it| local::client(it)).collect();
    // Create a client only to validate the addresses.
    Client::of(&addr)?;
    if let Some(join_token) = &join_token {
        let dir = place.with_file_name(TOKENS);
        let file = added.token_file.insert(dir.join(id_of(&join_token.secret)));
        let saved =
            fs::create_dir_all(dir).and_then(|()| save(file, join_token.api_token().as_bytes()));
        saved.map_err(|error| {
            Failure::failed(format!("cannot write {}: {error}", file.display()))
        })?;
    }
    let path = |path: Option<PathBuf>| path.map(whole).transpose();
    let context = Context {
        addr,
        token_file: path(added.token_file)?,
        ca_file: path(added.ca_file)?,
        client_cert: path(added.client_cert)?,
        client_key: path(added.client_key)?,
        authority: join_token.and_then(|it| it.pin),
    };
    Ok((added.name, context))
}

fn join_token(text: &str) -> Result<JoinToken, Failure> {
    let problem = match text.parse::<JoinToken>() {
        Ok(join_token) if join_token.kind == Kind::Client => return Ok(join_token),
        Ok(_) => "this token is for \"dui join\"".into(),
        Err(bad) => bad.to_string(),
    };
    Err(Failure::usage(format!(
        "{problem}: copy the whole line that \"dui token create\" prints"
    )))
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
