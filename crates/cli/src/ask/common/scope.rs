//! Scope: the keys that a command is about, which are one key or all with a prefix.

use dui_client::{Code, Error};
use dui_node::kv::history::{Ask, LIMIT_MAX, Moment};

use super::patience::patiently;
use crate::text::shell_word;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Scope {
    pub(crate) text: String,
    pub(crate) is_prefix: bool,
}

impl Scope {
    pub(crate) fn prefix(text: &str) -> Self {
        let (text, is_prefix) = (text.into(), true);
        Self { text, is_prefix }
    }

    pub(crate) fn key(text: &str) -> Self {
        let (text, is_prefix) = (text.into(), false);
        Self { text, is_prefix }
    }

    /// Asks for its entries as they were at one moment.
    pub(crate) fn at(&self, moment: Moment) -> Ask {
        Ask {
            key: self.text.clone(),
            is_prefix: self.is_prefix,
            at: Some(moment),
            cursor: Vec::new(),
            limit: LIMIT_MAX,
        }
    }

    /// The command that puts it back as it was at this revision.
    pub(crate) fn revert_command(&self, revision: u64) -> String {
        let (word, is_dashed) = (shell_word(&self.text), self.text.starts_with('-'));
        let flag = if self.is_prefix { "--prefix" } else { "--key" };
        let words = match is_dashed {
            true => format!("{flag}={word}"),
            false if self.is_prefix && self.text.ends_with('/') => word,
            false => format!("{flag} {word}"),
        };
        format!("dui revert {words} --to {revision}")
    }
}

/// Few scopes that cover these sorted keys, and that the client may read. `read` tries one.
pub(crate) async fn readable(
    keys: &[&[u8]],
    read: impl AsyncFn(&Scope) -> Result<(), Error>,
) -> Result<Vec<Scope>, Error> {
    let (mut open, mut scopes) = (vec![keys], Vec::new());
    while let Some(keys) = open.pop() {
        let (Some(first), Some(last)) = (keys.first(), keys.last()) else {
            continue;
        };
        let common = first.iter().zip(*last).take_while(|(a, b)| a == b).count();
        let text = first[..common].utf8_chunks().next();
        let text = text.map_or("", |it| it.valid());
        let scope = match keys {
            [only]
                if *only == text.as_bytes()
                    && text.len() <= dui_node::core::entry::KEY_BYTES_MAX =>
            {
                Scope::key(text)
            }
            _ => Scope::prefix(text),
        };
        match patiently(async || read(&scope).await).await {
            Ok(()) => scopes.push(scope),
            Err(error) if error.is(Code::RoleTooLow) && keys.len() > 1 => {
                open.extend(keys.chunk_by(|one, next| one.get(common) == next.get(common)));
            }
            Err(error) => return Err(error),
        }
    }
    Ok(scopes)
}
