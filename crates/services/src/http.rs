//! HTTP: sends the request of a check, and reads no more of the answer than its head.

use std::io;
use std::time::Duration;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use dui_catalog::Check;
use http::Uri;
use percent_encoding::percent_decode_str;
use tokio::io::{
    AsyncBufReadExt, AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader, copy, sink,
};
use tokio::time::timeout;

/// No more of an answer is read.
const ANSWER_BYTES_MAX: u64 = 64 << 10;
/// How long the rest of an answer may take. A server whose answer is not read logs an error.
const REST_MAX: Duration = Duration::from_millis(100);
const REDIRECTS: [u16; 5] = [301, 302, 303, 307, 308];

/// The next request of a check whose definition is valid.
pub(crate) struct Request<'a> {
    check: &'a Check,
    /// `http` or `https`, and `HOST:PORT`.
    origin: (&'a str, &'a str),
    path: String,
    method: &'a str,
    body: Option<&'a str>,
}

pub(crate) struct Answer {
    pub(crate) code: u16,
    /// Only that of a redirect.
    pub(crate) location: Option<String>,
}

impl<'a> Request<'a> {
    pub(crate) fn new(check: &'a Check, origin: (&'a str, &'a str), path: &str) -> Self {
        Self {
            check,
            origin,
            path: path.into(),
            method: check.method.as_deref().unwrap_or("GET"),
            body: check.body.as_deref(),
        }
    }

    pub(crate) async fn send(
        &self,
        stream: impl AsyncRead + AsyncWrite + Unpin,
    ) -> io::Result<Answer> {
        exchange(stream, &self.text()).await
    }

    /// `None` if the redirect leaves the target. The check's secrets and its limits are for that one.
    pub(crate) fn redirected(mut self, code: u16, location: &str) -> Option<Self> {
        let uri: Uri = self.absolute(location).parse().ok()?;
        let (scheme, place) = self.origin;
        let usual_port = if scheme == "https" { 443 } else { 80 };
        let with_port = |it: &Uri| {
            Some(format!(
                "{}:{}",
                it.host()?,
                it.port_u16().unwrap_or(usual_port)
            ))
        };
        let named = self
            .header("host")
            .and_then(|host| with_port(&host.parse().ok()?));
        let to = with_port(&uri).filter(|_| uri.scheme_str() == Some(scheme))?;
        let mut same = [Some(place), named.as_deref()].into_iter().flatten();
        same.find(|it| it.eq_ignore_ascii_case(&to))?;
        let query = uri.query().map(|it| format!("?{it}")).unwrap_or_default();
        self.path = format!("{}{query}", uri.path());
        if code < 307 && self.method != "HEAD" {
            (self.method, self.body) = ("GET", None);
        }
        Some(self)
    }

    fn absolute(&self, location: &str) -> String {
        let (scheme, place) = self.origin;
        let path = self.path.split('?').next().unwrap_or_default();
        let directory = &path[..path.rfind('/').map_or(0, |at| at + 1)];
        let first = location.split(['/', '?', '#']).next().unwrap_or_default();
        match location.as_bytes() {
            _ if first.contains(':') => location.into(),
            [b'/', b'/', ..] => format!("{scheme}:{location}"),
            [b'/', ..] => format!("{scheme}://{place}{location}"),
            [b'?', ..] => format!("{scheme}://{place}{path}{location}"),
            _ => format!(
                "{scheme}://{place}{directory}{}",
                location.trim_start_matches("./")
            ),
        }
    }

    fn header(&self, name: &str) -> Option<&str> {
        let mut all = self.check.headers.iter();
        all.find(|it| it.0.eq_ignore_ascii_case(name))
            .map(|it| it.1.as_str())
    }

    fn text(&self) -> String {
        let Self { method, path, .. } = self;
        let body = self.body.unwrap_or_default();
        let length = (*method == "POST" || !body.is_empty()).then(|| body.len().to_string());
        let login = self.login();
        // Servers compare the header with their name as a browser sends it.
        let (scheme, place) = self.origin;
        let host = place.strip_suffix(if scheme == "https" { ":443" } else { ":80" });
        let usual = [
            ("Host", host.or(Some(place))),
            ("User-Agent", Some("dui-check")),
            // Another node on this host must not give the check its default token.
            ("X-Dui-Check", Some("1")),
            ("Accept", Some("*/*")),
            ("Connection", Some("close")),
            ("Content-Length", length.as_deref()),
            ("Authorization", login.as_deref()),
        ];
        let usual = usual
            .into_iter()
            .filter(|(name, _)| self.header(name).is_none());
        let given = self
            .check
            .headers
            .iter()
            .map(|(name, value)| (&**name, Some(&**value)));
        let lines = usual
            .chain(given)
            .filter_map(|(name, value)| Some(format!("{name}: {}\r\n", value?)));
        format!(
            "{method} {path} HTTP/1.1\r\n{}\r\n{body}",
            lines.collect::<String>()
        )
    }

    /// The header for the user and the password in the URL.
    fn login(&self) -> Option<String> {
        let uri: Uri = self.check.http.as_ref()?.parse().ok()?;
        let (login, _) = uri.authority()?.as_str().rsplit_once('@')?;
        let mut bytes: Vec<u8> = percent_decode_str(login).collect();
        bytes.extend((!login.contains(':')).then_some(b':'));
        Some(format!("Basic {}", BASE64_STANDARD.encode(bytes)))
    }
}

async fn exchange(
    mut stream: impl AsyncRead + AsyncWrite + Unpin,
    request: &str,
) -> io::Result<Answer> {
    stream.write_all(request.as_bytes()).await?;
    stream.flush().await?;
    let mut answer = BufReader::new(stream.take(ANSWER_BYTES_MAX));
    let (mut line, mut is_first) = (Vec::new(), true);
    while answer.read_until(b'\n', &mut line).await? > 0 {
        match code(&line).filter(|_| is_first) {
            Some(code @ 200..) => {
                let mut location = None;
                while REDIRECTS.contains(&code)
                    && location.is_none()
                    && !line.trim_ascii().is_empty()
                {
                    line.clear();
                    answer.read_until(b'\n', &mut line).await?;
                    location = location_in(&line);
                }
                _ = timeout(REST_MAX, copy(&mut answer, &mut sink())).await;
                return Ok(Answer { code, location });
            }
            None if is_first => break,
            // The real answer follows the empty line of an interim one, such as 103.
            _ => is_first = line.trim_ascii().is_empty(),
        }
        line.clear();
    }
    Err(io::Error::other("the answer is missing, or is not HTTP"))
}

fn code(line: &[u8]) -> Option<u16> {
    let digits = line.strip_prefix(b"HTTP/1.")?.get(2..5)?;
    str::from_utf8(digits).ok()?.parse().ok()
}

fn location_in(line: &[u8]) -> Option<String> {
    let (name, value) = str::from_utf8(line).ok()?.split_once(':')?;
    name.eq_ignore_ascii_case("location")
        .then(|| value.trim().into())
}

#[cfg(test)]
mod tests {
    use tokio::io::{join, repeat};

    use super::*;

    #[tokio::test]
    async fn only_the_final_status_counts_and_no_answer_is_read_without_end() {
        for (answer, status) in [
            ("HTTP/1.0 204\r\n", Some(204)),
            (
                "HTTP/1.1 103 Early\r\nLink: a\r\n\r\nHTTP/1.1 503 No\r\n",
                Some(503),
            ),
            ("SSH-2.0\r\nHTTP/1.1 200 OK\r\n", None),
            ("", None),
        ] {
            let endless = join(answer.as_bytes().chain(repeat(b'x')), sink());
            assert_eq!(
                exchange(endless, "").await.ok().map(|it| it.code),
                status,
                "{answer}"
            );
        }
    }

    #[test]
    fn the_host_has_a_port_only_if_that_is_unusual() {
        for (origin, host) in [
            (("http", "localhost:80"), "localhost"),
            (("https", "[::1]:443"), "[::1]"),
            (("https", "db:80"), "db:80"),
            (("http", "db:8080"), "db:8080"),
        ] {
            let text = Request::new(&Check::default(), origin, "/").text();
            assert!(text.contains(&format!("Host: {host}\r\n")), "{text}");
        }
    }

    #[test]
    fn a_redirect_stays_at_the_target_and_keeps_the_login() {
        let mut check = Check::default();
        check.http = Some("http://ann:p%40@db/a/b?c".into());
        (check.method, check.body) = (Some("POST".into()), Some("{}".into()));
        check.headers.insert("host".into(), "shop".into());
        let next = |code, location| {
            let request = Request::new(&check, ("http", "db:80"), "/a/b?c");
            request.redirected(code, location).map(|it| it.text())
        };
        for (location, path) in [
            ("/up#x", "/up"),
            ("up?d=e:f", "/a/up?d=e:f"),
            ("?d", "/a/b?d"),
            ("//DB", "/"),
            ("http://shop:80/up", "/up"),
        ] {
            let text = next(302, location).unwrap_or_default();
            assert!(
                text.starts_with(&format!("GET {path} HTTP/1.1\r\n")),
                "{location}: {text}"
            );
            assert!(text.contains("Basic YW5uOnBA\r\n") && text.ends_with("\r\n\r\n"));
        }
        assert!(next(307, "/").is_some_and(|it| it.starts_with("POST") && it.ends_with("{}")));
        for away in [
            "http://db:81/",
            "https://db:80/",
            "//db.example/",
            "http://db@other/",
            "/a b",
        ] {
            assert_eq!(next(302, away), None, "{away}");
        }
    }
}
