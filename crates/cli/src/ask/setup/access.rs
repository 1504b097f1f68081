//! Access: the commands for the tokens and the invitations of a cluster, and for its CA.

use std::fs;
use std::time::Duration;

use dui::files::access::create;
use dui::files::save::save;
use dui_api::{Role, Token};
use dui_client::{NewInvitation, NewToken};
use dui_trust::join_token::JoinToken;
use dui_trust::secrets::id_of_invitation;

use super::certificate;
use crate::args::{Ask, CreateArgs, InviteArgs, InviteCommand, RevokeArgs, ShowArgs, TokenRights};
use crate::ask::common::client::client;
use crate::ask::common::phrases::{size, some_of};
use crate::failure::Failure;
use crate::screen::Screen;
use crate::stderr;
use crate::table::{Cell, Table};
use crate::text::Text;

pub(crate) async fn invite(args: InviteArgs) -> Result<(), Failure> {
    match args.command {
        Some(InviteCommand::List(args)) => invitations(args).await,
        Some(InviteCommand::Hosts(args)) => hosts(args).await,
        Some(InviteCommand::Revoke(args)) => {
            let id = match join_token_in(&args.which) {
                None if u64::from_str_radix(&args.which, 16).is_ok() => args.which,
                // Any other text may be a secret too.
                line => id_of_invitation(&line.map(|it| it.secret).unwrap_or_default()),
            };
            let it = client(&args.ask)?.revoke_invitation(&id).await?;
            let text = || {
                Text::line(format!(
                    "{} is revoked; hosts that have joined with it: {}",
                    it.id, it.used
                ))
            };
            Screen::stdout().answer(args.json, &it, text)
        }
        None => {
            let mut new = NewInvitation::default();
            (new.role, new.ttl) = (Some(args.role), Some(written(args.ttl)));
            (new.uses, new.tls_names) = (args.uses, args.tls_name);
            let it = client(&args.ask)?.invite(&new).await?;
            let text = || {
                Text::line(format!(
                    "dui join {}",
                    it.token.as_deref().unwrap_or_default()
                ))
            };
            Screen::stdout().answer(args.json, &it, text)
        }
    }
}

async fn invitations(args: ShowArgs) -> Result<(), Failure> {
    let (list, screen, clock) = (
        client(&args.ask)?.invitations().await?,
        Screen::stdout(),
        args.times.clock(),
    );
    let mut table = Table::new(&["ID", "ROLE", "USED", "CREATED", "EXPIRES"]);
    for it in &list.invitations {
        let used = it
            .uses
            .map_or(it.used.to_string(), |most| format!("{} of {most}", it.used));
        table.row(
            [
                it.id.clone(),
                it.role.clone(),
                used,
                clock.show(&it.created_at),
                clock.show(&it.expires_at),
            ]
            .map(Cell::from)
            .into(),
        );
    }
    screen.answer(args.json, &list, || table.render(screen.layout()))
}

async fn hosts(args: ShowArgs) -> Result<(), Failure> {
    let (list, screen, clock) = (
        client(&args.ask)?.hosts().await?,
        Screen::stdout(),
        args.times.clock(),
    );
    let mut table = Table::new(&["ID", "NAME", "ROLE", "ADDRESS", "JOINED", "INVITATION"]);
    for it in list.hosts.iter().cloned() {
        let (id, invitation) = (
            format!("{:.12}", it.id),
            it.invitation.unwrap_or_else(|| "-".into()),
        );
        table.row(
            [
                id,
                it.name,
                it.role,
                it.ip,
                clock.show(&it.joined_at),
                invitation,
            ]
            .map(Cell::from)
            .into(),
        );
    }
    screen.answer(args.json, &list, || table.render(screen.layout()))
}

pub(crate) async fn create_token(args: CreateArgs) -> Result<(), Failure> {
    let (client, screen, mut new) = (client(&args.ask)?, Screen::stdout(), NewToken::default());
    let TokenRights {
        role,
        name,
        prefix,
        service,
        read_prefix,
        read_service,
    } = args.rights;
    (new.name, new.role, new.ttl) = (name, role.as_str().into(), args.ttl.map(written));
    (new.prefixes, new.services, new.quota_bytes) = (prefix, service, args.quota);
    (new.read_prefixes, new.read_services) = (read_prefix, read_service);
    if let Some(dir) = &args.certificate {
        return Ok(screen.print(&certificate::create(&client, new, dir).await?)?);
    }
    if let Some(path) = &args.out {
        // The secret comes only once, so the file must be known to work.
        create(path, "").map_err(Failure::failed)?;
        let made = client
            .create_token(&new)
            .await
            .inspect_err(|_| _ = fs::remove_file(path))?;
        let (file, name) = (path.display(), made.name);
        let saved = save(path, (made.token.unwrap_or_default() + "\n").as_bytes());
        saved.map_err(|why| {
            Failure::failed(format!(
                "cannot write {file}: {why}; revoke {name}, and create it again"
            ))
        })?;
        return Ok(screen.print(&Text::line(format!("the token {name} is in {file}")))?);
    }
    let cluster = client.status().await?.cluster;
    let made = client.create_token(&new).await?;
    screen.answer(args.json, &made, || {
        Text::line(made.token.as_deref().unwrap_or_default())
    })?;
    if let Some(join_token) = made
        .context
        .and_then(|it| it.parse::<JoinToken>().ok())
        .filter(|_| !args.json)
    {
        let lacks_ca = join_token.pin.is_none()
            && join_token
                .addresses
                .iter()
                .any(|it| it.starts_with("https:"));
        if join_token
            .addresses
            .iter()
            .any(|it| it.starts_with("http:"))
        {
            stderr::write(
                "This node has no TLS, so others on the network can read the token when it is used.\n",
            );
        }
        let is_word = cluster.starts_with(char::is_alphanumeric)
            && cluster
                .chars()
                .all(|it| it.is_ascii_alphanumeric() || "._-".contains(it));
        stderr::write(&format!(
            "To use this token on another machine, run there:\n    dui context add {} {}{}\n",
            if is_word { &cluster } else { "dui" },
            join_token.text(),
            if lacks_ca { " --ca-file ca.pem" } else { "" },
        ));
    }
    Ok(())
}

pub(crate) async fn tokens(args: ShowArgs) -> Result<(), Failure> {
    let (list, screen, clock) = (
        client(&args.ask)?.tokens().await?,
        Screen::stdout(),
        args.times.clock(),
    );
    let mut table = Table::new(&["NAME", "ROLE", "EXPIRES", "LIMITS"]);
    for it in &list.tokens {
        let prefixes = it.prefixes.iter().map(|it| format!("prefix {it}"));
        let limits: Vec<_> = prefixes
            .chain(it.services.iter().map(|it| format!("service {it}")))
            .chain(
                it.read_prefixes
                    .iter()
                    .map(|it| format!("read prefix '{it}'")),
            )
            .chain(
                it.read_services
                    .iter()
                    .map(|it| format!("read service {it}")),
            )
            .chain(it.quota_bytes.map(|it| format!("quota {}", size(it))))
            .collect();
        let end = it
            .expires_at
            .as_ref()
            .map_or("never".into(), |it| clock.show(it));
        let limits = if limits.is_empty() {
            "-".into()
        } else {
            limits.join(", ")
        };
        table.row(vec![
            it.name.as_str().into(),
            it.role.as_str().into(),
            end.into(),
            Cell::prose(limits),
        ]);
    }
    screen.answer(args.json, &list, || table.render(screen.layout()))
}

pub(crate) async fn revoke_token(args: RevokeArgs) -> Result<(), Failure> {
    let client = client(&args.ask)?;
    let is_name = client
        .tokens()
        .await?
        .tokens
        .iter()
        .any(|it| it.name == args.which);
    let hash = hash_of(&args.which).filter(|_| !is_name);
    let which = if hash.is_some() {
        "the token"
    } else {
        &args.which
    };
    let rollout = client
        .revoke_token(hash.as_deref().unwrap_or(which))
        .await?;
    let text = match [&rollout.waiting[..], &rollout.absent].concat().as_slice() {
        [] => format!("{which} is revoked on all nodes"),
        late => format!(
            "{which} is revoked. These nodes may accept it until they reach the managers: {}",
            some_of(late)
        ),
    };
    Screen::stdout().answer(args.json, &rollout, || Text::line(text))
}

/// The text may be a secret. Proxies and older nodes would log one that is in a URL.
fn hash_of(text: &str) -> Option<String> {
    let secret = join_token_in(text).map_or(text.trim().into(), |it| it.api_token());
    let line = Token::new(Role::Read, "any", &secret).ok()?.to_string();
    Some(line.rsplit_once(':')?.1.into())
}

fn join_token_in(line: &str) -> Option<JoinToken> {
    line.split_whitespace().find_map(|it| it.parse().ok())
}

pub(crate) async fn ca(ask: &Ask) -> Result<(), Failure> {
    let ca = client(ask)?.protection().await?.ca;
    let ca = ca.ok_or_else(|| {
        Failure::failed(
            "only a cluster of \"dui init\" has an authority of its own: use the one that has \
             signed --tls-cert",
        )
    })?;
    let is_pem = |it: char| it.is_ascii_graphic() || it == ' ' || it == '\n';
    let text = if ca.chars().all(is_pem) {
        ca.lines().map(Text::line).collect()
    } else {
        Text::line(ca)
    };
    Ok(Screen::stdout().print(&text)?)
}

fn written(time: Duration) -> String {
    format!("{}ms", time.as_millis())
}
