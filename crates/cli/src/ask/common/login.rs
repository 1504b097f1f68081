//! Login: turns the name and the password of a user into a token.

use std::fs::File;
use std::io::{self, Read, Write};
use std::path::PathBuf;
use std::sync::OnceLock;
use std::{env, thread};

use dui::files::access::unreadable;
use dui::files::text_file;
use dui_client::Client;
use nix::sys::termios::{LocalFlags, SetArg, SpecialCharacterIndices, tcgetattr, tcsetattr};
use serde::Deserialize;
use serde_json::json;

use crate::args::Ask;
use crate::failure::Failure;
use crate::token::Secret;

const BYTES_MAX: u64 = 4 << 10;
const CONTROL_C: u8 = 3;

pub(crate) struct Login {
    /// As for etcdctl, a password can follow after a colon.
    user: String,
    file: Option<PathBuf>,
}

#[derive(Deserialize)]
struct LoggedIn {
    token: String,
}

impl Login {
    /// Scripts may use the variable `DUI_USER` for something else. So it yields to any token, and
    /// counts only together with a password.
    pub(crate) fn of(ask: &Ask, has_token: bool) -> Option<Self> {
        let file = ask
            .password_file
            .clone()
            .filter(|it| !it.is_empty())
            .map(PathBuf::from);
        let has_password = file.is_some() || env::var_os("DUI_PASSWORD").is_some();
        let variable = env::var("DUI_USER")
            .ok()
            .filter(|_| has_password && !has_token);
        let user = ask.user.clone().or(variable).filter(|it| !it.is_empty())?;
        Some(Self { user, file })
    }

    /// A process logs in once, however many clients it makes.
    pub(crate) fn token(&self, client: Client) -> Result<Secret, Failure> {
        static TOKEN: OnceLock<Secret> = OnceLock::new();
        if let Some(token) = TOKEN.get() {
            return Ok(token.clone());
        }
        let (name, password) = self.credentials()?;
        let password = password
            .split(['\r', '\n'])
            .next()
            .filter(|it| !it.is_empty());
        let password = password.ok_or_else(|| {
            Failure::usage("the password is empty: in a file, it is the first line")
        })?;
        let request = json!({"name": name, "password": password});
        // Clients are made outside of async code too.
        let asked = thread::spawn(move || {
            Ok::<LoggedIn, Failure>(
                dui::runtime()?.block_on(client.gateway("auth/authenticate", &request))?,
            )
        });
        let answer = asked
            .join()
            .map_err(|_| Failure::failed("the login has crashed"))??;
        Ok(TOKEN.get_or_init(|| answer.token.into()).clone())
    }

    fn credentials(&self) -> Result<(&str, Secret), Failure> {
        let variable = env::var("DUI_PASSWORD").ok().filter(|it| !it.is_empty());
        let password = match (&self.file, variable, self.user.split_once(':')) {
            (Some(path), ..) => File::open(path)
                .and_then(|it| text_file::read(it, BYTES_MAX))
                .map_err(|error| {
                    format!(
                        "cannot read {}: {}",
                        path.display(),
                        unreadable(path, &error)
                    )
                }),
            (None, Some(password), _) => Ok(password.into()),
            (None, None, Some((name, password))) => {
                return Ok((name, Secret::new(password.into())));
            }
            (None, None, None) => prompt().map_err(|_| {
                "--user needs a password: pass --password-file, or set DUI_PASSWORD".into()
            }),
        };
        Ok((&self.user, password.map_err(Failure::usage)?))
    }
}

fn prompt() -> io::Result<Secret> {
    let mut terminal = File::options().read(true).write(true).open("/dev/tty")?;
    let before = tcgetattr(&terminal)?;
    let mut quiet = before.clone();
    // ^C ends the line, and not the process, which would leave the terminal without its echo.
    quiet
        .local_flags
        .remove(LocalFlags::ECHO | LocalFlags::ISIG);
    quiet.control_chars[SpecialCharacterIndices::VEOL as usize] = CONTROL_C;
    tcsetattr(&terminal, SetArg::TCSANOW, &quiet)?;
    let mut line = [0; BYTES_MAX as usize];
    let read = terminal
        .write_all(b"Password: ")
        .and_then(|()| terminal.read(&mut line));
    tcsetattr(&terminal, SetArg::TCSANOW, &before)?;
    terminal.write_all(b"\n")?;
    let typed = line[..read?]
        .strip_suffix(b"\n")
        .ok_or(io::ErrorKind::Interrupted)?;
    Ok(Secret::new(String::from_utf8_lossy(typed).into()))
}
