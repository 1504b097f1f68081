//! Join token: a secret and the way to its cluster, as one word that can be pasted.
//!
//! ```text
//!   "dui1." · base64url( kind 1 · pin 16 · secret 20 · addresses · check 4 )
//!   address: 0 · IPv4 4 · port 2   or   length 1 · URL
//! ```

use std::fmt;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::str::FromStr;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;

use crate::secrets::digest;

/// An API token that the cluster keeps begins so. One of `dui token generate` has no dot.
pub const TOKEN_START: &str = "duit.";
const START: &str = "dui1.";
const CHARS_MAX: usize = 2_048;
const CHECK_BYTES: usize = 4;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Worker,
    Manager,
    /// The secret is that of an API token.
    Client,
}

/// The argument of `dui join` or of `dui context add`. Managers do not believe its `kind`.
#[derive(Clone, PartialEq, Eq)]
pub struct JoinToken {
    pub kind: Kind,
    /// The [`digest`] of the CA's certificate. `None` if the operator keeps the certificates.
    pub pin: Option<[u8; 16]>,
    pub secret: [u8; 20],
    /// URLs of client ports.
    pub addresses: Vec<String>,
}

/// Why a text is no join token. It quotes nothing, because most of the secret may be there.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BadJoinToken {
    #[error("the token must begin with \"{START}\"")]
    Foreign,
    #[error("the token is cut off or mistyped")]
    Damaged,
    #[error("a newer version of dui has made the token, so upgrade this one")]
    Newer,
}

impl JoinToken {
    pub fn text(&self) -> String {
        let mut bytes = vec![self.kind as u8];
        bytes.extend(self.pin.unwrap_or_default());
        bytes.extend(self.secret);
        for url in &self.addresses {
            let plain = url
                .strip_prefix("https://")
                .and_then(|it| it.parse::<SocketAddrV4>().ok());
            match (
                plain.filter(|it| url.ends_with(&it.to_string())),
                u8::try_from(url.len()),
            ) {
                (Some(at), _) => {
                    bytes.extend([&[0][..], &at.ip().octets(), &at.port().to_be_bytes()].concat())
                }
                (None, Ok(length @ 1..)) => bytes.extend([&[length], url.as_bytes()].concat()),
                (None, _) => {}
            }
        }
        Self::checked(bytes)
    }

    /// The text with these contents.
    pub fn checked(mut bytes: Vec<u8>) -> String {
        bytes.extend_from_slice(&digest(&bytes)[..CHECK_BYTES]);
        format!("{START}{}", URL_SAFE_NO_PAD.encode(bytes))
    }

    /// The secret, as a client sends it.
    pub fn api_token(&self) -> String {
        format!("{TOKEN_START}{}", URL_SAFE_NO_PAD.encode(self.secret))
    }

    fn read(kind: Kind, bytes: &[u8]) -> Option<Self> {
        let (pin, rest) = bytes.split_first_chunk()?;
        let (secret, mut rest) = rest.split_first_chunk()?;
        let mut addresses = Vec::new();
        while let Some((length, behind)) = rest.split_first() {
            let address;
            (address, rest) =
                behind.split_at_checked(if *length == 0 { 6 } else { (*length).into() })?;
            addresses.push(match (length, address) {
                (0, &[a, b, c, d, high, low]) => format!(
                    "https://{}:{}",
                    Ipv4Addr::new(a, b, c, d),
                    u16::from_be_bytes([high, low])
                ),
                _ if address.iter().all(u8::is_ascii_graphic) => {
                    String::from_utf8_lossy(address).into()
                }
                _ => return None,
            });
        }
        let (pin, secret) = (Some(*pin).filter(|it| *it != [0; 16]), *secret);
        let is_whole = !addresses.is_empty() && (pin.is_some() || kind == Kind::Client);
        is_whole.then_some(Self {
            kind,
            pin,
            secret,
            addresses,
        })
    }
}

impl FromStr for JoinToken {
    type Err = BadJoinToken;

    /// Ignores white space, because mail and terminals break long lines.
    fn from_str(text: &str) -> Result<Self, BadJoinToken> {
        let text: String = text
            .chars()
            .filter(|it| !it.is_whitespace())
            .take(CHARS_MAX)
            .collect();
        let digits = text.strip_prefix(START).ok_or(match text.as_bytes() {
            [b'd', b'u', b'i', b'2'..=b'9', b'.', ..] => BadJoinToken::Newer,
            _ => BadJoinToken::Foreign,
        })?;
        let bytes = URL_SAFE_NO_PAD.decode(digits).unwrap_or_default();
        let parts = bytes.split_last_chunk::<CHECK_BYTES>();
        let whole = parts.filter(|(body, check)| digest(body).starts_with(*check));
        let (kind, rest) = whole
            .and_then(|it| it.0.split_first())
            .ok_or(BadJoinToken::Damaged)?;
        let kind = [Kind::Worker, Kind::Manager, Kind::Client].get(usize::from(*kind));
        Self::read(*kind.ok_or(BadJoinToken::Newer)?, rest).ok_or(BadJoinToken::Damaged)
    }
}

impl fmt::Debug for JoinToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Ticket")
            .field(&self.kind)
            .field(&self.addresses)
            .finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn leading_to(addresses: &[&str]) -> JoinToken {
        let addresses = addresses.iter().map(|it| (*it).into()).collect();
        JoinToken {
            kind: Kind::Manager,
            pin: Some([7; 16]),
            secret: [9; 20],
            addresses,
        }
    }

    #[test]
    fn a_token_fits_on_a_line_and_survives_a_mail() {
        assert!(format!("dui join {}", leading_to(&["https://10.0.0.7:7777"]).text()).len() < 80);
        let token = leading_to(&[
            "https://10.0.0.7:7777",
            "https://[fd00::7]:1",
            "http://db.example:80",
        ]);
        let text = token.text();
        assert_eq!(
            format!(" {}\r\n {}\n", &text[..40], &text[40..]).parse(),
            Ok(token)
        );
    }

    #[test]
    fn each_cut_and_each_wrong_character_is_noticed() {
        let text = leading_to(&["https://10.0.0.7:7777", "https://10.0.0.8:7777"]).text();
        for at in START.len()..text.len() {
            assert_eq!(text[..at].parse::<JoinToken>(), Err(BadJoinToken::Damaged));
            for wrong in ('!'..='~').filter(|it| !text[at..].starts_with(*it)) {
                let typed = format!("{}{wrong}{}", &text[..at], &text[at + 1..]);
                assert_eq!(typed.parse::<JoinToken>(), Err(BadJoinToken::Damaged));
            }
        }
        assert_eq!("10.0.0.7".parse::<JoinToken>(), Err(BadJoinToken::Foreign));
        assert_eq!("dui2.abc".parse::<JoinToken>(), Err(BadJoinToken::Newer));
    }
}
