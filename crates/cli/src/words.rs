//! Words: rewrites error messages of the HTTP API for users of the command line.
//!
//! The error messages of a node mention paths and parameters of the HTTP API. Users of
//! the command line know only flags and commands.

/// Pairs of a phrase from the API and its replacement for the command line.
const WORDS: &[(&str, &str)] = &[
    (" (GET /v1/members)", ""),
    (" (force=true)", ""),
    ("or use force if", "or use --force if"),
    (", or many operations in one (POST /v1/batch)", ""),
    (
        ", in the header \"Authorization: Bearer TOKEN\": give a dui command the file that holds it, by ",
        ": pass the file that holds it, by ",
    ),
    (
        "the Host header must be an IP address or localhost, so that no web page can drive this node through a name of its own: address the node by IP",
        "this node has no tokens, and a web page could drive it through a name: address it by IP",
    ),
    (
        "; reads with stale=true need none",
        "; reads with --stale need none",
    ),
    (
        ": this client keeps its place; send the same request again to wait on, or release it",
        "",
    ),
    ("GET /v1/consistent", "\"dui list --consistent\""),
    ("GET /v1/leases", "\"dui lease list\""),
    ("POST /v1/leases", "\"dui lease grant\""),
    ("GET /v1/leader", "\"dui leader\""),
    ("GET /v1/managers", "\"dui managers\""),
    ("GET /v1/members", "\"dui members\""),
    ("GET /v1/shared", "\"dui list\""),
];

/// Replaces the phrases of the API in this error message.
pub(crate) fn of_commands(reason: &str) -> String {
    let known = WORDS.iter();
    known.fold(reason.into(), |text: String, (api, ours)| {
        text.replace(api, ours)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reason_names_commands_and_flags() {
        for (reason, ours) in [
            (
                "bo is a worker; GET /v1/managers lists them",
                "bo is a worker; \"dui managers\" lists them",
            ),
            (
                "stop it first, or use --force (force=true)",
                "stop it first, or use --force",
            ),
            (
                "\"dui members\" lists all (GET /v1/members)",
                "\"dui members\" lists all",
            ),
            ("nobody leads", "nobody leads"),
        ] {
            assert_eq!(of_commands(reason), ours);
        }
    }
}
