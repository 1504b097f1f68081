//! Values: parsers for argument values that several commands accept.

use std::error::Error;
use std::str::FromStr;
use std::time::Duration;

use clap::builder::{PossibleValuesParser, TypedValueParser, ValueParser};
use dui_client::{Ack, Role};

use crate::settings::bytes_in;
use crate::time::parse_duration;

/// Returns a parser that accepts one of `words`. Shell completion offers these words.
pub(super) fn one_of<T>(words: &[&'static str]) -> ValueParser
where
    T: FromStr<Err: Error + Send + Sync + 'static> + Clone + Send + Sync + 'static,
{
    let word = PossibleValuesParser::new(words.iter().copied());
    ValueParser::new(word.try_map(|word| word.parse::<T>()))
}

/// Accepts `manager` or `worker`.
pub(super) fn role() -> ValueParser {
    let words = [Role::Manager, Role::Worker].map(Role::as_str);
    let word = PossibleValuesParser::new(words);
    ValueParser::new(word.map(|word| match word.as_str() {
        "worker" => Role::Worker,
        _ => Role::Manager,
    }))
}

/// Reads a tag: its key and its value.
pub(super) fn tag(text: &str) -> Result<(String, String), String> {
    let pair = text.split_once('=');
    let (key, value) = pair.ok_or("give KEY=VALUE")?;
    Ok((key.into(), value.into()))
}

/// Accepts a whole number between two limits.
pub(super) fn number<T: TryFrom<i64>, const MIN: i64, const MAX: i64>(
    text: &str,
) -> Result<T, String> {
    let number = text.parse::<i64>().ok();
    let number = number.filter(|number| (MIN..=MAX).contains(number));
    let wanted = match MAX {
        i64::MAX => format!("give a whole number of at least {MIN}"),
        _ => format!("give a whole number from {MIN} to {MAX}"),
    };
    let number = number.and_then(|number| T::try_from(number).ok());
    number.ok_or(wanted)
}

pub(super) fn ack(text: &str) -> Result<Ack, String> {
    match text.parse() {
        _ if text == "all" => Ok(Ack::All),
        Ok(count @ 1..) => Ok(Ack::Members(count)),
        _ => Err("give a number of at least 1, or \"all\"".into()),
    }
}

pub(super) fn duration(text: &str) -> Result<Duration, String> {
    parse_duration(text).ok_or_else(|| "give a duration such as 500ms, 8s or 30d".into())
}

pub(super) fn size(text: &str) -> Result<u64, String> {
    let bytes = bytes_in(text).filter(|it| *it > 0);
    bytes.ok_or_else(|| "give a size such as 512KiB, 100MiB or 1GiB".into())
}
