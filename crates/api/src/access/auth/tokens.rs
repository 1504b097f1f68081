//! Tokens: how a node stores the secrets that give access to the API.
//!
//! Each line of the token file has a role, a name and a hash, such as
//! `write:deploy:9f2c…`. A line that begins with `#` is a comment. The hash is the
//! SHA-256 of the token, so an attacker who reads the file gets no access. A token has
//! 256 random bits, so nobody can guess it. Therefore the hash needs no salt, and a
//! fast hash function is safe.
//!
//! A line such as `read:grafana:cert` gives access to clients whose certificate has the name
//! `grafana`. So the same file controls access by token and access by certificate. The line
//! `read:*:cert` is for all certificates that have no line of their own.
//! A line can end with [prefixes](super::prefixes).

use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use constant_time_eq::constant_time_eq_32;
use dui_kv::Rights;
use dui_node::service::Granted;
use ring::digest::{SHA256, digest};

use super::prefixes::{BadPrefixes, Prefixes};
use super::role::{Role, UnknownRole};

/// The maximum number of tokens on a node. The limit keeps requests fast, because the token of each
/// request is compared with all stored tokens.
const TOKENS_MAX: usize = 1_000;
const NAME_BYTES_MAX: usize = 64;
/// A common name has at most 64 characters, and a DNS name 253 bytes.
const CERTIFICATE_NAME_BYTES_MAX: usize = 256;
/// The name that stands for every certificate.
const EVERY: &str = "*";
/// The name of the token for the commands on an enrolled host.
pub(crate) const LOCAL: &str = "local";

/// The tokens in a token file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Tokens(Vec<Arc<Token>>);

/// What a node stores about a token, or about a certificate that is used instead of a
/// token. Its string form is one line of a token file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Token {
    role: Role,
    name: Arc<str>,
    proof: Proof,
    prefixes: Prefixes,
    rights: Rights,
    /// Whether it reaches all services with its role, whatever its keys are.
    has_all_services: bool,
}

/// The credential that the client must present.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Proof {
    /// A token with this SHA-256 hash.
    Hash([u8; 32]),
    /// A client certificate. Its name must match the name in the line of the token file.
    Certificate,
}

/// The text for [`Proof::Certificate`] in a token file.
const CERTIFICATE: &str = "cert";

/// The first wrong line of a token file, and the reason.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("line {line}: {why}")]
pub struct BadLine {
    /// The number of the line. The first line has the number 1.
    pub line: usize,
    /// What is wrong with the line.
    pub why: BadToken,
}

/// What is wrong with a line of a token file. The error message never quotes the line, because a
/// user may have written a token there by mistake.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BadToken {
    /// The line does not have the three parts `role:name:hash`, or its prefixes are not valid.
    #[error(
        "it is not role:name:hash: copy the line that \"dui token generate\" prints first, not the token itself; only prefix=TEXT and service=NAME can follow, also with read- in front, up to 64 times, without '#', and not for the role admin"
    )]
    Parts,
    /// The first part of `role:name:hash` is not a valid role.
    #[error(transparent)]
    Role(#[from] UnknownRole),
    /// The second part of `role:name:hash` is not a valid name.
    #[error(
        "the name must have 1 to {NAME_BYTES_MAX} letters, digits, '.', '_' and '-'; only the name of a certificate can have other characters"
    )]
    Name,
    /// The third part of `role:name:hash` is not a valid hash.
    #[error(
        "the hash must have 64 hexadecimal digits (the SHA-256 of the token); for a client certificate, write cert instead of the hash"
    )]
    Hash,
    /// An earlier line has the same name.
    #[error(
        "line {0} has the same name: give each token its own name, so that the log shows which one was used"
    )]
    NameTwice(usize),
    /// An earlier line has the same token.
    #[error("line {0} has the same token: make another one with \"dui token generate\"")]
    TokenTwice(usize),
    /// There are too many lines.
    #[error("a node accepts at most {TOKENS_MAX} tokens")]
    TooMany,
    /// The file has no tokens.
    #[error("there is no token: make one with \"dui token generate\"")]
    Empty,
}

impl Tokens {
    /// Reads the tokens in the text of a token file.
    ///
    /// # Errors
    /// [`BadLine`], for the first line that is wrong.
    pub fn parse(text: &str) -> Result<Self, BadLine> {
        // Some editors on Windows write a byte order mark at the beginning.
        let text = text.strip_prefix('\u{feff}').unwrap_or(text);
        let mut found: Vec<(usize, Arc<Token>)> = Vec::new();
        for (number, line) in (1..).zip(text.lines()) {
            let bad = |why| BadLine { line: number, why };
            if Prefixes::are_cut(line) {
                return Err(bad(BadToken::Parts));
            }
            let line = line.split('#').next().unwrap_or_default().trim();
            if line.is_empty() {
                continue;
            }
            let token: Token = line.parse().map_err(bad)?;
            for (earlier, other) in &found {
                if other.name == token.name {
                    return Err(bad(BadToken::NameTwice(*earlier)));
                }
                if other.proof == token.proof && token.proof != Proof::Certificate {
                    return Err(bad(BadToken::TokenTwice(*earlier)));
                }
            }
            if found.len() == TOKENS_MAX {
                return Err(bad(BadToken::TooMany));
            }
            found.push((number, Arc::new(token)));
        }
        if found.is_empty() {
            let why = BadToken::Empty;
            return Err(BadLine { line: 1, why });
        }
        Ok(Self(found.into_iter().map(|(_, token)| token).collect()))
    }

    /// The number of tokens.
    pub fn count(&self) -> usize {
        self.0.len()
    }

    /// Those of a file, and others.
    pub(crate) fn joined(file: Option<&Self>, others: impl Iterator<Item = Arc<Token>>) -> Self {
        Self(
            file.into_iter()
                .flat_map(|it| it.0.clone())
                .chain(others)
                .collect(),
        )
    }

    pub(crate) fn granted(&self) -> Vec<Granted> {
        self.0.iter().map(|it| it.granted()).collect()
    }

    pub(crate) fn has_name(&self, name: &str) -> bool {
        self.0.iter().any(|it| it.name() == name)
    }

    /// Finds the token with this secret.
    pub(crate) fn find(&self, secret: &str) -> Option<Arc<Token>> {
        let hash = sha256(secret);
        let mut found = None;
        // Compare the hash with every stored hash, each in constant time. So the
        // duration of the search reveals nothing to an attacker.
        for token in &self.0 {
            if let Proof::Hash(known) = &token.proof
                && constant_time_eq_32(known, &hash)
            {
                found = Some(token.clone());
            }
        }
        found
    }

    /// Finds the token file entry for a certificate with this name. An entry that is made from the
    /// line for every certificate has the certificate's own name, for the log and the limits.
    pub(crate) fn find_certificate(&self, name: &str) -> Option<Arc<Token>> {
        let line = |name| self.certificates().find(|line| line.name() == name);
        if let Some(own) = line(name) {
            return Some(own.clone());
        }
        let mut token = Token::clone(line(EVERY)?);
        if !name.is_empty() {
            token.name = name.into();
        }
        Some(Arc::new(token))
    }

    /// Whether a certificate with this name has a line of its own.
    pub(crate) fn name_certificate(&self, name: &str) -> bool {
        name != EVERY && self.certificates().any(|line| line.name() == name)
    }

    /// The lines that may write keys with a prefix that begins with `start`.
    pub(crate) fn writers_below<'a>(
        &'a self,
        start: &'a str,
    ) -> impl Iterator<Item = &'a Arc<Token>> {
        let has_prefix = |it: &Token| {
            it.prefixes
                .keys
                .iter()
                .any(|key| key.starts_with(start.as_bytes()))
        };
        self.0
            .iter()
            .filter(move |it| it.role == Role::Write && has_prefix(it))
    }

    /// Whether clients can present a certificate instead of a token.
    pub(super) fn take_certificates(&self) -> bool {
        self.certificates().next().is_some()
    }

    fn certificates(&self) -> impl Iterator<Item = &Arc<Token>> {
        let all = self.0.iter();
        all.filter(|line| line.proof == Proof::Certificate)
    }

    /// Whether this list contains `token`, with the same role and name.
    pub(super) fn contain(&self, token: &Token) -> bool {
        match token.proof {
            Proof::Hash(_) => self.0.iter().any(|valid| **valid == *token),
            Proof::Certificate => self.find_certificate(&token.name).as_deref() == Some(token),
        }
    }
}

impl Token {
    /// Creates a token from `secret`. Only the hash of the secret is stored.
    ///
    /// # Errors Returns [`BadToken::Name`] if the name is not valid.
    pub fn new(role: Role, name: &str, secret: &str) -> Result<Self, BadToken> {
        Ok(Self::of(role, checked(name)?, Proof::Hash(sha256(secret))))
    }

    /// Creates a token file entry that gives access to clients whose certificate has this name.
    /// The name `*` stands for every certificate that has no entry of its own.
    ///
    /// # Errors Returns [`BadToken::Name`] if the name is not valid.
    pub fn certificate(role: Role, name: &str) -> Result<Self, BadToken> {
        let name = checked_for_certificate(name)?;
        Ok(Self::of(role, name, Proof::Certificate))
    }

    /// The token for the commands on an enrolled host. On a worker, it reads, and runs services.
    pub(crate) fn local(secret: &str, is_manager: bool) -> Self {
        let of = |role| Self::of(role, LOCAL.into(), Proof::Hash(sha256(secret)));
        match is_manager {
            true => of(Role::Admin),
            false => Self {
                role: Role::Write,
                has_all_services: true,
                ..of(Role::Read)
            },
        }
    }

    pub(crate) fn has_all_services(&self) -> bool {
        self.has_all_services
    }

    pub(crate) fn prefixes(&self) -> &[Vec<u8>] {
        &self.prefixes.keys
    }

    fn of(role: Role, name: Arc<str>, proof: Proof) -> Self {
        Self {
            role,
            name,
            proof,
            prefixes: Prefixes::default(),
            rights: dui_kv::Level::from(role).into(),
            has_all_services: false,
        }
    }

    /// Limits the token to the keys that begin with one of these prefixes. Without any prefix or
    /// service, it is for all keys.
    ///
    /// # Errors
    /// [`BadPrefixes`].
    pub fn with_prefixes(self, prefixes: Vec<Vec<u8>>) -> Result<Self, BadPrefixes> {
        self.limited(|it| it.keys = prefixes)
    }

    /// Limits the token to these services of the catalog. It has no keys beyond its prefixes.
    ///
    /// # Errors
    /// [`BadPrefixes`].
    #[doc(hidden)]
    pub fn with_services(self, names: Vec<String>) -> Result<Self, BadPrefixes> {
        self.limited(|it| it.services = names)
    }

    /// Limits the token, and lets it read these prefixes and services besides its own.
    ///
    /// # Errors
    /// [`BadPrefixes`].
    #[doc(hidden)]
    pub fn reading(
        self,
        prefixes: Vec<String>,
        services: Vec<String>,
    ) -> Result<Self, BadPrefixes> {
        let keys = prefixes.into_iter().map(Vec::from).collect();
        self.limited(|it| (it.read_keys, it.read_services) = (keys, services))
    }

    pub(crate) fn read_prefixes(&self) -> &[Vec<u8>] {
        &self.prefixes.read_keys
    }

    pub(crate) fn read_services(&self) -> &[String] {
        &self.prefixes.read_services
    }

    /// Whether `text` is the secret of this token, or the hash of its secret or its name.
    pub(crate) fn is_meant_by(&self, text: &str) -> bool {
        decoded(text)
            .into_iter()
            .chain([sha256(text)])
            .any(|it| self.proof == Proof::Hash(it) || it == sha256(&self.name))
    }

    /// Stands for a client without a token, where one needs none.
    pub(crate) fn nobody() -> Self {
        Self {
            rights: Rights::default(),
            ..Self::of(Role::Read, "(no token)".into(), Proof::Certificate)
        }
    }

    /// Call this after the prefixes are set. `None` unless the token may write some.
    pub(crate) fn with_quota(self, bytes: Option<u64>) -> Option<Self> {
        self.limited(|it| it.quota_bytes = bytes)
            .ok()
            .filter(|it| bytes.is_none() || it.role == Role::Write)
    }

    /// The services that the token reaches apart from its keys, in lower case.
    pub(crate) fn services(&self) -> &[String] {
        &self.prefixes.services
    }

    fn limited(mut self, change: impl FnOnce(&mut Prefixes)) -> Result<Self, BadPrefixes> {
        change(&mut self.prefixes);
        let prefixes = self.prefixes.checked()?;
        if self.role == Role::Admin && prefixes != Prefixes::default() {
            return Err(BadPrefixes);
        }
        Ok(Self {
            rights: prefixes.rights(self.role.into()),
            prefixes,
            ..self
        })
    }

    pub(crate) fn rights(&self) -> &Rights {
        &self.rights
    }

    /// The name and the rights, as the service takes them.
    pub(crate) fn granted(&self) -> Granted {
        Granted::new(self.name.clone(), self.rights.clone())
    }

    /// What a client with this token may do.
    pub fn role(&self) -> Role {
        self.role
    }

    /// The name of the token, as the log shows it.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The name as an `Arc`. The node's per-client limits store clones of this `Arc`.
    pub(crate) fn shared_name(&self) -> &Arc<str> {
        &self.name
    }
}

impl fmt::Display for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}:", self.role, self.name)?;
        match &self.proof {
            Proof::Hash(hash) => hash.iter().try_for_each(|byte| write!(f, "{byte:02x}"))?,
            Proof::Certificate => f.write_str(CERTIFICATE)?,
        }
        self.prefixes.fmt(f)
    }
}

impl FromStr for Token {
    type Err = BadToken;

    fn from_str(line: &str) -> Result<Self, BadToken> {
        let (line, prefixes) = Prefixes::split_off(line);
        let token = Self::unlimited(line)?;
        let limited = prefixes.and_then(|prefixes| token.limited(|it| *it = prefixes));
        limited.map_err(|_| BadToken::Parts)
    }
}

impl Token {
    fn unlimited(line: &str) -> Result<Self, BadToken> {
        // The name of a certificate can contain colons.
        if let Some((before, CERTIFICATE)) = line.rsplit_once(':')
            && let Some((role, name)) = before.split_once(':')
        {
            return Self::certificate(role.parse()?, name);
        }
        let parts: Vec<&str> = line.split(':').collect();
        let [role, name, proof] = parts[..] else {
            return Err(BadToken::Parts);
        };
        let (role, name) = (role.parse()?, checked(name)?);
        let hash = decoded(proof).ok_or(BadToken::Hash)?;
        Ok(Self::of(role, name, Proof::Hash(hash)))
    }
}

fn checked(name: &str) -> Result<Arc<str>, BadToken> {
    let fits = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-');
    if (1..=NAME_BYTES_MAX).contains(&name.len()) && name.chars().all(fits) {
        Ok(name.into())
    } else {
        Err(BadToken::Name)
    }
}

/// An authority chooses the name of a certificate, so it can be any text that fits into a line.
fn checked_for_certificate(name: &str) -> Result<Arc<str>, BadToken> {
    let fits = (1..=CERTIFICATE_NAME_BYTES_MAX).contains(&name.len()) && name.trim() == name;
    match fits && !name.contains(|c: char| c.is_control() || c == '#') {
        true => Ok(name.into()),
        false => Err(BadToken::Name),
    }
}

/// Decodes 64 hexadecimal digits.
fn decoded(digits: &str) -> Option<[u8; 32]> {
    let mut hash = [0; 32];
    if digits.len() != 2 * hash.len() || !digits.bytes().all(|it| it.is_ascii_hexdigit()) {
        return None;
    }
    for (place, byte) in hash.iter_mut().enumerate() {
        *byte = u8::from_str_radix(&digits[2 * place..2 * place + 2], 16).ok()?;
    }
    Some(hash)
}

fn sha256(secret: &str) -> [u8; 32] {
    let mut hash = [0; 32];
    hash.copy_from_slice(digest(&SHA256, secret.as_bytes()).as_ref());
    hash
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    /// The hash of "abc", which is the one-block example in FIPS 180-4.
    const ABC: &str = "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad";

    fn problem(text: &str) -> (usize, BadToken) {
        let bad = Tokens::parse(text).unwrap_err();
        (bad.line, bad.why)
    }

    #[test]
    fn a_line_has_the_sha_256_of_the_token_and_is_read_back() {
        let token = Token::new(Role::Write, "deploy", "abc").unwrap();
        assert_eq!(token.to_string(), format!("write:deploy:{ABC}"));
        assert_eq!(token.to_string().parse(), Ok(token.clone()));
        let capitals = format!("write:deploy:{}", ABC.to_uppercase());
        assert_eq!(capitals.parse(), Ok(token));
    }

    #[test]
    fn a_client_is_known_by_its_token_alone() {
        let line =
            |role, name: &str, secret: &str| Token::new(role, name, secret).unwrap().to_string();
        let text = format!(
            "\u{feff}# clients\r\n\r\n{} # the pipeline\r\n  {}\r\n",
            line(Role::Write, "deploy", "abc"),
            line(Role::Read, "grafana", "xyz"),
        );
        let tokens = Tokens::parse(&text).unwrap();
        assert_eq!(tokens.count(), 2);
        let found = |secret: &str| {
            let token = tokens.find(secret)?;
            Some((token.role(), token.name().to_owned()))
        };
        assert_eq!(found("abc"), Some((Role::Write, "deploy".into())));
        assert_eq!(found("xyz"), Some((Role::Read, "grafana".into())));
        for stranger in ["", "ab", "abcd", "ABC", "deploy", ABC] {
            assert_eq!(found(stranger), None, "{stranger}");
        }
    }

    #[test]
    fn a_line_for_a_certificate_is_known_by_its_name_and_by_no_token() {
        let lines = "read:grafana:cert\nadmin:ops:cert\n";
        let tokens = Tokens::parse(lines).unwrap();
        let ops = tokens.find_certificate("ops").unwrap();
        assert_eq!(ops.to_string(), "admin:ops:cert");
        assert_eq!(Token::certificate(Role::Admin, "ops"), Ok((*ops).clone()));
        assert!(tokens.take_certificates());
        for stranger in ["", "cert", "OPS", "other"] {
            assert_eq!(tokens.find_certificate(stranger), None, "{stranger}");
            assert_eq!(tokens.find(stranger), None, "{stranger}");
        }
        let token = Token::new(Role::Read, "ann", "abc").unwrap().to_string();
        let token = Tokens::parse(&token).unwrap();
        assert!(token.find_certificate("ann").is_none() && !token.take_certificates());
    }

    #[test]
    fn the_name_of_a_certificate_is_any_text_and_matches_only_itself() {
        for name in [
            "system:etcd-client",
            "Ann B",
            "ann@example.org",
            "*.example",
            "grün:cert",
        ] {
            let line = format!("write:{name}:cert");
            let tokens = Tokens::parse(&format!("{line} # a comment")).unwrap();
            assert_eq!(tokens.find_certificate(name).unwrap().to_string(), line);
            assert_eq!(tokens.find_certificate("ann.example"), None);
        }
        for name in ["", " ann", "a\nb", "a#b", &"n".repeat(257)] {
            assert_eq!(Token::certificate(Role::Read, name), Err(BadToken::Name));
        }
    }

    #[test]
    fn the_line_for_every_certificate_counts_where_no_line_has_the_name() {
        let tokens = |text| Tokens::parse(text).unwrap();
        let both = tokens("write:*:cert\nread:grafana:cert");
        let line = |name| both.find_certificate(name).unwrap().to_string();
        assert_eq!(line("grafana"), "read:grafana:cert");
        assert_eq!(line("system:ann"), "write:system:ann:cert");
        assert_eq!(line(""), "write:*:cert");
        assert_eq!(both.find("*"), None);

        let ann = both.find_certificate("ann").unwrap();
        assert!(both.contain(&ann) && tokens("write:ann:cert").contain(&ann));
        for revoked in [
            "read:*:cert",
            "write:bo:cert",
            "write:*:cert\nread:ann:cert",
        ] {
            assert!(!tokens(revoked).contain(&ann), "{revoked}");
        }
    }

    #[test]
    fn a_token_that_has_another_role_now_is_another_one() {
        let token = |role| Token::new(role, "ops", "abc").unwrap();
        let tokens = Tokens::parse(&token(Role::Admin).to_string()).unwrap();
        assert!(tokens.contain(&token(Role::Admin)));
        assert!(!tokens.contain(&token(Role::Read)));
    }

    #[test]
    fn a_wrong_line_is_named_and_never_quoted() {
        for (line, why) in [
            ("hunter2".to_owned(), BadToken::Parts),
            ("read:ann".to_owned(), BadToken::Parts),
            (format!("read:ann:{ABC}:x"), BadToken::Parts),
            (format!("root:ann:{ABC}"), BadToken::Role(UnknownRole)),
            (format!("Read:ann:{ABC}"), BadToken::Role(UnknownRole)),
            (format!("read::{ABC}"), BadToken::Name),
            (format!("read:a b:{ABC}"), BadToken::Name),
            (format!("read:{}:{ABC}", "n".repeat(65)), BadToken::Name),
            ("read:ann:hunter2".to_owned(), BadToken::Hash),
            (format!("read:ann:{}", &ABC[1..]), BadToken::Hash),
            (format!("read:ann:+{}", &ABC[1..]), BadToken::Hash),
        ] {
            let (number, told) = problem(&format!("# one\n\n{line}\n"));
            assert_eq!((number, &told), (3, &why), "{line}");
            assert!(!told.to_string().contains("hunter2"), "{told}");
        }
    }

    #[test]
    fn names_and_tokens_are_unique_and_there_is_one_at_least() {
        let line =
            |name: &str, secret: &str| Token::new(Role::Read, name, secret).unwrap().to_string();
        let (ann, bo) = (line("ann", "abc"), line("bo", "abc"));
        let again = line("ann", "xyz");
        assert_eq!(
            problem(&format!("{ann}\n{again}")),
            (2, BadToken::NameTwice(1))
        );
        assert_eq!(
            problem(&format!("\n{ann}\n{bo}")),
            (3, BadToken::TokenTwice(2))
        );
        assert_eq!(problem("# nobody\n"), (1, BadToken::Empty));
        let many: Vec<_> = (0..=TOKENS_MAX)
            .map(|n| line(&n.to_string(), &n.to_string()))
            .collect();
        assert_eq!(
            problem(&many.join("\n")),
            (TOKENS_MAX + 1, BadToken::TooMany)
        );
        assert!(Tokens::parse(&many[1..].join("\n")).is_ok());
    }
}
