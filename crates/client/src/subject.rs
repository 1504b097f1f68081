//! Subject: reads the common name (CN) in the subject of a certificate.
//!
//! The common name is deprecated for server certificates, so the TLS libraries do not read it.

/// The tags that identify the type of an ASN.1 value.
const OBJECT_ID: u8 = 0x06;
const SEQUENCE: u8 = 0x30;
const SET: u8 = 0x31;
/// The string types that are also valid UTF-8: UTF8String, PrintableString, IA5String, and
/// T61String if it has only ASCII. OpenSSL may choose the last for a name with `_`.
const TEXTS: [u8; 4] = [0x0c, 0x13, 0x16, 0x14];

/// The id of the common name: `id-at-commonName`, 2.5.4.3.
const COMMON_NAME: [u8; 3] = [0x55, 0x04, 0x03];

/// Finds the common name in the contents of a `Name` (RFC 5280, section 4.1.2.4). The
/// contents are sets of pairs. Each pair has an object id and a value.
pub fn common_name(subject: &[u8]) -> Option<&str> {
    text(common_names(subject)?.first()?)
}

/// Like [`common_name`], for the last one. It is the user that etcd sees in a certificate.
#[doc(hidden)]
pub fn last_common_name(subject: &[u8]) -> Option<&str> {
    text(common_names(subject)?.last()?)
}

/// The DER values of all common names.
fn common_names(mut subject: &[u8]) -> Option<Vec<&[u8]>> {
    let mut names = Vec::new();
    while !subject.is_empty() {
        let mut set = value(&mut subject, &[SET])?;
        while !set.is_empty() {
            let mut pair = value(&mut set, &[SEQUENCE])?;
            if value(&mut pair, &[OBJECT_ID])? == COMMON_NAME {
                names.push(pair);
            }
        }
    }
    Some(names)
}

fn text(mut der: &[u8]) -> Option<&str> {
    std::str::from_utf8(value(&mut der, &TEXTS)?).ok()
}

/// Reads the next DER value, and advances `der` past it. Returns the contents of the
/// value, or `None` if its tag is not in `tags`.
fn value<'a>(der: &mut &'a [u8], tags: &[u8]) -> Option<&'a [u8]> {
    let (&[tag, length], rest) = der.split_first_chunk()?;
    let (length, rest) = match length {
        0..=0x7f => (usize::from(length), rest),
        0x81 => {
            let (length, rest) = rest.split_first()?;
            (usize::from(*length), rest)
        }
        0x82 => {
            let (length, rest) = rest.split_first_chunk()?;
            (usize::from(u16::from_be_bytes(*length)), rest)
        }
        // Longer length encodings are not supported, because a name is always shorter than 64 KiB.
        _ => return None,
    };
    let (content, rest) = rest.split_at_checked(length)?;
    *der = rest;
    tags.contains(&tag).then_some(content)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Encodes one value of ASN.1.
    fn der(tag: u8, content: &[u8]) -> Vec<u8> {
        let length = content.len();
        let head = match length {
            0..0x80 => vec![tag, length as u8],
            0x80..0x100 => vec![tag, 0x81, length as u8],
            _ => vec![tag, 0x82, (length >> 8) as u8, length as u8],
        };
        [head, content.to_vec()].concat()
    }

    fn part(kind: u8, tag: u8, text: &str) -> Vec<u8> {
        let kind = der(OBJECT_ID, &[0x55, 0x04, kind]);
        let pair = der(SEQUENCE, &[kind, der(tag, text.as_bytes())].concat());
        der(SET, &pair)
    }

    #[test]
    fn the_common_name_is_found_among_the_other_parts_of_a_subject() {
        let organisation = part(10, TEXTS[0], &"o".repeat(200));
        for (tag, name) in TEXTS.into_iter().zip(["ops", "gr\u{fc}n", "", "graf_ana"]) {
            let subject = [organisation.clone(), part(3, tag, name)].concat();
            assert_eq!(common_name(&subject), Some(name));
        }
        assert_eq!(common_name(&organisation), None);
        assert_eq!(common_name(&[]), None);
    }

    #[test]
    fn a_subject_that_is_cut_or_damaged_has_no_name() {
        let long = "n".repeat(300);
        let subject = part(3, TEXTS[0], &long);
        assert_eq!(common_name(&subject), Some(&*long));
        for cut in 0..subject.len() {
            assert_eq!(common_name(&subject[..cut]), None, "{cut}");
        }
        // A BMPString (tag 0x1e) has two bytes for each character. It is not UTF-8, so
        // it is ignored.
        assert_eq!(common_name(&part(3, 0x1e, "\0x")), None);
    }
}
