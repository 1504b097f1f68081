//! Environment: a client from the variables that the `dui` command reads, too.

use std::ffi::OsString;
use std::fmt::Display;
use std::fs::File;
use std::io::Read;
use std::net::Ipv6Addr;

use crate::client::Client;
use crate::error::Error;

const PORT: u16 = 7777;
const TOKEN_FILE: &str = "DUI_TOKEN_FILE";
/// A bundle of all public certificate authorities has about 256 KiB.
const FILE_BYTES_MAX: u64 = 4 << 20;

impl Client {
    /// A client as these variables describe it. An empty variable counts as not set. This method
    /// sends nothing.
    ///
    /// | variable | meaning |
    /// |---|---|
    /// | `DUI_ADDR` | addresses, separated by commas and tried in this order. Default 127.0.0.1 |
    /// | `DUI_CLIENT_PORT` | the port of an address that has none. Default 7777 |
    /// | `DUI_TOKEN`, or else `DUI_TOKEN_FILE` | the token. If a node refuses it, the file is read again |
    /// | `DUI_TIED_LEASES` | `true` or `false`: see [`Self::with_tied_leases`] |
    /// | `DUI_CA_FILE` | the authority of nodes at `https://` addresses |
    /// | `DUI_SERVER_NAME` | the name that their certificates must have, instead of the address |
    /// | `DUI_CLIENT_CERT` and `DUI_CLIENT_KEY` | the files of a client certificate |
    ///
    /// # Errors
    /// [`Error::BadEnvironment`], which names the variable. Without the feature `tls`, those of
    /// the last three rows are an error.
    pub fn from_env() -> Result<Self, Error> {
        Variables(&|name| std::env::var_os(name)).client()
    }
}

struct Variables<'a>(&'a dyn Fn(&str) -> Option<OsString>);

impl Variables<'_> {
    fn client(&self) -> Result<Client, Error> {
        let client = Client::of(&self.addresses()).map_err(|why| bad("DUI_ADDR", why))?;
        let mut client = self.with_tls(client)?;
        client.ties = match &*self.text("DUI_TIED_LEASES") {
            "" => None,
            "true" | "1" => Some(true),
            "false" | "0" => Some(false),
            _ => return Err(bad("DUI_TIED_LEASES", "use true or false")),
        };
        self.with_token(client.in_order())
    }

    fn addresses(&self) -> Vec<String> {
        let port = self.text("DUI_CLIENT_PORT").parse().unwrap_or(PORT);
        let list = self.text("DUI_ADDR");
        let mut given: Vec<_> = list.split(',').map(str::trim).collect();
        given.retain(|address| !address.is_empty());
        if given.is_empty() {
            given.push("127.0.0.1");
        }
        given.iter().map(|it| with_port(it, port)).collect()
    }

    fn with_token(&self, client: Client) -> Result<Client, Error> {
        let token = self.text("DUI_TOKEN");
        if !token.is_empty() {
            return client
                .with_token(&token)
                .map_err(|why| bad("DUI_TOKEN", why));
        }
        let (Some(token), Some(path)) = (self.token_of_file()?, self.0(TOKEN_FILE)) else {
            return Ok(client);
        };
        let path = std::path::absolute(&path).unwrap_or(path.into());
        let client = client
            .with_token(&token)
            .map_err(|why| bad(TOKEN_FILE, why))?;
        Ok(client.with_token_source(move || {
            // A pipe would wait for another writer.
            path.metadata().ok().filter(|it| it.file_type().is_file())?;
            Variables(&|_| Some(path.clone().into()))
                .token_of_file()
                .ok()?
        }))
    }

    fn token_of_file(&self) -> Result<Option<String>, Error> {
        // Lines with a colon are for nodes. In a node's container, the file may have only those.
        let text = self.file(TOKEN_FILE)?.unwrap_or_default();
        let mut lines = text
            .lines()
            .filter_map(|line| line.split('#').next())
            .map(str::trim);
        Ok(lines
            .find(|line| !line.is_empty() && !line.contains(':'))
            .map(String::from))
    }

    /// Without TLS, the client would send its token in clear to a user who expects otherwise.
    #[cfg(not(feature = "tls"))]
    fn with_tls(&self, client: Client) -> Result<Client, Error> {
        let names = [
            "DUI_CA_FILE",
            "DUI_SERVER_NAME",
            "DUI_CLIENT_CERT",
            "DUI_CLIENT_KEY",
        ];
        match names.into_iter().find(|name| !self.text(name).is_empty()) {
            Some(name) => Err(bad(
                name,
                "this needs the feature tls of the crate dui-client",
            )),
            None => Ok(client),
        }
    }

    #[cfg(feature = "tls")]
    fn with_tls(&self, mut client: Client) -> Result<Client, Error> {
        const PAIR: &str = "DUI_CLIENT_CERT and DUI_CLIENT_KEY";
        if let Some(name) = Some(self.text("DUI_SERVER_NAME")).filter(|it| !it.is_empty()) {
            let name = name.try_into().map_err(|why| bad("DUI_SERVER_NAME", why))?;
            client.reach.server_name = Some(name);
            client = client.reconnected();
        }
        if let Some(pem) = self.file("DUI_CA_FILE")? {
            client = client
                .with_ca(pem.as_bytes())
                .map_err(|why| bad("DUI_CA_FILE", why))?;
        }
        match (self.file("DUI_CLIENT_CERT")?, self.file("DUI_CLIENT_KEY")?) {
            (None, None) => Ok(client),
            (Some(certificate), Some(key)) => client
                .with_certificate(certificate.as_bytes(), key.as_bytes())
                .map_err(|why| bad(PAIR, why)),
            _ => Err(bad(PAIR, "set both or neither")),
        }
    }

    fn text(&self, name: &str) -> String {
        self.0(name).unwrap_or_default().to_string_lossy().into()
    }

    /// The text of the file that a variable names.
    fn file(&self, name: &str) -> Result<Option<String>, Error> {
        let Some(path) = self.0(name).filter(|path| !path.is_empty()) else {
            return Ok(None);
        };
        let unread =
            |why: &dyn Display| bad(name, format!("cannot read {}: {why}", path.display()));
        let mut bytes = Vec::new();
        let read =
            File::open(&path).and_then(|it| it.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes));
        if read.map_err(|why| unread(&why))? as u64 > FILE_BYTES_MAX {
            return Err(unread(&"it is larger than 4 MiB"));
        }
        Ok(Some(plain(bytes)))
    }
}

/// A text without byte order marks, and without spaces around its lines. Tokens and PEM are ASCII,
/// so UTF-16, which PowerShell writes, only adds bytes that no text in UTF-8 has.
fn plain(mut bytes: Vec<u8>) -> String {
    bytes.retain(|byte| !matches!(byte, 0 | 0xfe | 0xff));
    let text = String::from_utf8_lossy(&bytes).replace('\u{feff}', "");
    let lines = text.split(['\r', '\n']).map(str::trim);
    lines
        .filter(|line| !line.is_empty())
        .flat_map(|line| [line, "\n"])
        .collect()
}

/// Appends `port` if the address is only a host, with or without a scheme.
pub fn with_port(given: &str, port: u16) -> String {
    let (scheme, host) = given.split_at(given.find("://").map_or(0, |at| at + 3));
    let host = host.trim_end_matches('/');
    if host.parse::<Ipv6Addr>().is_ok() {
        return format!("{scheme}[{host}]:{port}");
    }
    // A number is a port whose host is missing.
    let is_name = !host.contains([':', '/']) && !host.bytes().all(|byte| byte.is_ascii_digit());
    match is_name || host.ends_with(']') {
        true => format!("{scheme}{host}:{port}"),
        false => given.into(),
    }
}

fn bad(variable: &str, why: impl Display) -> Error {
    Error::BadEnvironment(format!("{variable}: {why}"))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn client(set: &[(&str, &str)]) -> Result<Client, Error> {
        Variables(&|name| set.iter().find(|it| it.0 == name).map(|it| it.1.into())).client()
    }

    #[test]
    fn addresses_are_completed_and_tried_in_their_order() {
        for (list, port, first, count) in [
            ("", "", "http://127.0.0.1:7777", 1),
            (" , ", "9", "http://127.0.0.1:9", 1),
            ("a.example/, b:1,", "x", "http://a.example:7777", 2),
            ("fd00::7,http://[::1],c", "9", "http://[fd00::7]:9", 3),
        ] {
            let client = client(&[("DUI_ADDR", list), ("DUI_CLIENT_PORT", port)]).unwrap();
            assert_eq!((client.address(), client.nodes.count()), (first, count));
        }
    }

    #[test]
    fn the_token_is_found_in_a_file_unless_a_variable_has_it() {
        let path = std::env::temp_dir().join(format!("dui-token-{}", crate::retry::random()));
        let sent = |saved: &[u8], token| {
            std::fs::write(&path, saved).unwrap();
            let client = client(&[
                ("DUI_TOKEN_FILE", path.to_str().unwrap()),
                ("DUI_TOKEN", token),
            ]);
            std::fs::remove_file(&path).unwrap();
            client.unwrap().authorization()
        };
        let text = "\u{feff}# ours\r\nread:ann:00\r\n secret # new\r\n";
        let wide: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
        assert_eq!(sent(text.as_bytes(), "").unwrap(), "Bearer secret");
        assert_eq!(sent(&wide, "").unwrap(), "Bearer secret");
        assert_eq!(sent(&wide, "other").unwrap(), "Bearer other");
        assert_eq!(sent(b"read:ann:00\n", ""), None);
    }

    #[test]
    #[cfg(feature = "tls")]
    fn a_client_with_a_certificate_uses_tls_on_loopback_too_or_says_why_not() {
        let secured = |address| Client::new(address).unwrap().nodes.secured(true);
        assert_eq!(secured("localhost:1").current(), "https://localhost:1");
        assert_eq!(secured("127.0.0.1:1/").current(), "https://127.0.0.1:1");
        assert_eq!(secured("[::1]:1").require_tls(), Ok(()));
        let refused = secured("http://127.0.0.1:1").require_tls().unwrap_err();
        assert!(refused.to_string().contains("needs https://"), "{refused}");
    }

    #[test]
    fn an_error_names_its_variable() {
        for (name, value) in [
            ("DUI_ADDR", "7778"),
            ("DUI_TOKEN", "two words"),
            ("DUI_TOKEN_FILE", "/nonexistent/token"),
            ("DUI_TOKEN_FILE", "/dev/zero"),
            ("DUI_CA_FILE", "/dev/null"),
            ("DUI_CLIENT_CERT", "/dev/null"),
        ] {
            let why = client(&[(name, value)]).unwrap_err().to_string();
            assert!(why.starts_with(name), "{why}");
        }
    }
}
