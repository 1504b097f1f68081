//! Hosts: finds the addresses of a name in `/etc/hosts`.
//!
//! For each query, this module searches the file for one name. The resolver library is not used for
//! this, because it would build a table of the whole file each time. The library would also log a
//! warning for each line that it does not understand.

use std::net::IpAddr;

/// Returns the addresses of `name` in a hosts(5) file: IPv4 addresses if `ipv4` is true,
/// otherwise IPv6 addresses.
pub(super) fn addresses(file: &[u8], name: &str, ipv4: bool) -> Vec<IpAddr> {
    let name = bare(name.as_bytes());
    let lines = file.split(|byte| *byte == b'\n');
    lines.filter_map(|line| address(line, name, ipv4)).collect()
}

/// Parses one line of `/etc/hosts`. Returns the line's address if the line lists `name`.
fn address(line: &[u8], name: &[u8], ipv4: bool) -> Option<IpAddr> {
    let text = line.split(|byte| *byte == b'#').next()?;
    let mut words = text
        .split(u8::is_ascii_whitespace)
        .filter(|word| !word.is_empty());
    let address = words.next()?;
    if !words.any(|word| bare(word).eq_ignore_ascii_case(name)) {
        return None;
    }
    let ip: IpAddr = std::str::from_utf8(address).ok()?.parse().ok()?;
    (ip.is_ipv4() == ipv4).then_some(ip)
}

/// The name without the dot at its end.
fn bare(name: &[u8]) -> &[u8] {
    name.strip_suffix(b".").unwrap_or(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_has_the_addresses_of_all_its_lines() {
        let file = b"127.0.0.1 localhost\n\
            10.0.0.7\tseed.example  Seed tasks.STACK_SERVICE # seed.two\r\n\
            \xff\xfe garbage\n\
            nonsense seed\n\
            # 10.0.0.8 seed\n\
            10.0.0.9 seed\n\
            fd00::7 seed";
        let found = |name, ipv4| {
            let found = addresses(file, name, ipv4);
            let found: Vec<String> = found.iter().map(ToString::to_string).collect();
            found.join(" ")
        };
        assert_eq!(found("seed", true), "10.0.0.7 10.0.0.9");
        assert_eq!(found("SEED.", false), "fd00::7");
        assert_eq!(found("tasks.stack_service", true), "10.0.0.7");
        for name in ["seed.two", "10.0.0.7", "see", "garbage"] {
            assert_eq!(found(name, true), "", "{name}");
        }
    }
}
