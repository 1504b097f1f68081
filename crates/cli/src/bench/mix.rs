//! Mix: the kinds of requests, and how often each of them is sent.

use std::fmt;
use std::str::FromStr;

/// A kind of request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Put,
    Get,
    Delete,
}

impl Kind {
    pub(super) const ALL: [Self; 3] = [Self::Put, Self::Get, Self::Delete];

    pub(super) fn as_str(self) -> &'static str {
        match self {
            Self::Put => "put",
            Self::Get => "get",
            Self::Delete => "delete",
        }
    }

    pub(super) fn writes(self) -> bool {
        self != Self::Get
    }
}

/// How often each kind of request is sent. For example, `put=1,get=9` means that one of ten
/// requests is a put.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Mix {
    /// The weight of each kind of request, in the order of [`Kind::ALL`].
    weights: [u16; Kind::ALL.len()],
}

impl Mix {
    /// The sum of all weights. It is at least 1.
    pub(super) fn total(&self) -> u32 {
        self.weights.iter().copied().map(u32::from).sum()
    }

    /// Maps the number `part` to a kind of request. `part` must be less than [`Self::total`]. A
    /// kind with the weight `n` is selected for `n` different values of `part`.
    pub(super) fn kind(&self, part: u32) -> Kind {
        let mut end = 0;
        let mut kinds = Kind::ALL.into_iter().zip(&self.weights);
        let found = kinds.find(|(_, weight)| {
            end += u32::from(**weight);
            part < end
        });
        found.map_or(Kind::Put, |(kind, _)| kind)
    }

    /// The kinds whose weight is above 0.
    pub(super) fn kinds(&self) -> impl Iterator<Item = Kind> {
        let kinds = Kind::ALL.into_iter().zip(self.weights);
        kinds.filter_map(|(kind, weight)| (weight > 0).then_some(kind))
    }
}

impl FromStr for Mix {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let form = "pass the ratio of put, get and delete requests, such as put=1,get=9";
        let mut weights = [0; Kind::ALL.len()];
        for part in text.split(',') {
            let (name, weight) = part.split_once('=').unwrap_or((part, "1"));
            let kind = Kind::ALL.iter().position(|kind| kind.as_str() == name);
            let kind = kind.ok_or_else(|| format!("there is no request '{name}': {form}"))?;
            weights[kind] = weight.parse().map_err(|_| {
                format!("'{weight}' is not a number from 0 to {}: {form}", u16::MAX)
            })?;
        }
        let mix = Self { weights };
        match mix.total() {
            0 => Err(format!("all numbers are 0: {form}")),
            _ => Ok(mix),
        }
    }
}

impl fmt::Display for Mix {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut separator = "";
        for (kind, weight) in Kind::ALL.into_iter().zip(self.weights) {
            if weight > 0 {
                write!(f, "{separator}{}={weight}", kind.as_str())?;
                separator = ",";
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn each_kind_gets_its_part() {
        let mix: Mix = "get=2,put=1".parse().unwrap();
        let kinds = (0..mix.total()).map(|part| mix.kind(part));
        let kinds: Vec<_> = kinds.collect();
        assert_eq!(kinds, [Kind::Put, Kind::Get, Kind::Get]);
        assert_eq!(mix.kinds().collect::<Vec<_>>(), [Kind::Put, Kind::Get]);
        assert_eq!(mix.to_string(), "put=1,get=2");
        let deletes: Mix = "put=0,delete".parse().unwrap();
        assert_eq!(deletes.kind(0), Kind::Delete);
    }

    #[test]
    fn a_wrong_mix_is_told_the_right_form() {
        for bad in [
            "",
            "put=",
            "put=-1",
            "put=1;get=9",
            "post=1",
            "put=0",
            "get=65536",
        ] {
            let error = bad.parse::<Mix>().unwrap_err();
            assert!(error.contains("put=1,get=9"), "{bad}: {error}");
        }
    }
}
