//! Tests: which arguments the command line accepts, and which ones it refuses.

#![allow(clippy::unwrap_used)]
use super::*;

#[test]
fn the_command_line_holds_together() {
    command().debug_assert();
}

#[test]
fn a_node_reads_its_command_line_as_all_commands_together_do() {
    for given in [
        &["run"][..],
        &["run", "--role=worker", "--join", "a", "--join", "b,c"],
        &["run", "--insecure", "--config", "x", "--print-config"],
        &["run", "--role", "boss"],
        &["run", "--help"],
        &["run", "extra"],
        &["members"],
        &["--version"],
        &[],
    ] {
        let alone = node(given.iter().map(OsString::from).collect());
        let all = Cli::try_parse_from(["dui"].iter().chain(given));
        let all = all.ok().filter(|_| given.first() == Some(&"run"));
        assert_eq!(format!("{alone:?}"), format!("{all:?}"), "{given:?}");
    }
}

#[test]
fn the_help_of_a_command_begins_with_its_own_flags() {
    let help = Cli::try_parse_from(["dui", "members", "-h"]).unwrap_err();
    let help = help.to_string();
    let place = |flag: &str| help.find(flag).unwrap();
    assert!(place("--state") < place("--addr"), "{help}");
}

#[test]
fn a_wrong_flag_value_is_a_usage_error_that_names_the_flag() {
    let error = Cli::try_parse_from(["dui", "run", "--leave-timeout", "8"]).unwrap_err();
    assert_eq!(error.exit_code(), 2);
    let text = error.to_string();
    assert!(
        text.contains("--leave-timeout") && text.contains("8s"),
        "{text}"
    );
}

#[test]
fn a_wrong_number_is_told_the_right_ones() {
    for (given, told) in [
        (["up", "--nodes", "x"], "from 1 to 50"),
        (["up", "--nodes", "51"], "from 1 to 50"),
        (["list", "--limit", "x"], "of at least 0"),
    ] {
        let all = ["dui"].iter().chain(&given);
        let text = Cli::try_parse_from(all).unwrap_err().to_string();
        assert!(text.contains(told), "{text}");
    }
}

#[test]
fn an_event_has_a_name() {
    for given in [["event", ""], ["events", ""]] {
        let all = ["dui"].iter().chain(&given);
        let error = Cli::try_parse_from(all).unwrap_err();
        assert_eq!(error.exit_code(), 2);
        assert!(error.to_string().contains("NAME"), "{error}");
    }
}

#[test]
fn members_are_printed_in_one_form_and_filtered_by_any_number_of_tags() {
    for (given, valid) in [
        (&["-o", "wide"][..], true),
        (&["--output=name", "--name", "web-*"], true),
        (
            &["--tag", "rack=a1", "--tag", "zone=", "--role", "worker"],
            true,
        ),
        (&["--json", "--watch"], true),
        (&["--json", "-o", "name"], false),
        (&["-o", "yaml"], false),
        (&["--tag", "rack"], false),
        (&["--role", "leader"], false),
    ] {
        let all = ["dui", "members"].iter().chain(given);
        assert_eq!(Cli::try_parse_from(all).is_ok(), valid, "{given:?}");
    }
}

#[test]
fn a_put_takes_its_value_from_one_place() {
    for (given, valid) in [
        (&["put", "a", "1"][..], true),
        (&["put", "a", "-"], true),
        (&["put", "a", "--file", "x"], true),
        (&["put", "a", "-1", "--ack", "all", "--ttl", "30s"], true),
        (&["put", "a"], false),
        (&["put", "a", "1", "--file", "x"], false),
        (&["put", "a", "1", "--ack", "0"], false),
        (&["put", "a", "1", "--ttl", "30"], false),
    ] {
        let all = ["dui"].iter().chain(given);
        assert_eq!(Cli::try_parse_from(all).is_ok(), valid, "{given:?}");
    }
}

#[test]
fn an_entry_is_named_by_its_key_or_several_by_their_prefix() {
    for (given, valid) in [
        (&["get", "a"][..], true),
        (&["get", "--prefix", ""], true),
        (&["get"], false),
        (&["get", "a", "--prefix", "a"], false),
        (&["delete", "--prefix", "a/"], true),
        // A script may pass "$PREFIX" while this variable is not set. The resulting empty prefix
        // must not delete all entries.
        (&["delete", "--prefix", ""], false),
        (&["delete"], false),
    ] {
        let all = ["dui"].iter().chain(given);
        assert_eq!(Cli::try_parse_from(all).is_ok(), valid, "{given:?}");
    }
}

#[test]
fn only_consistent_entries_have_conditions_revisions_and_leases() {
    for (given, valid) in [
        (&["put", "a", "1", "--consistent", "--if-absent"][..], true),
        (&["put", "a", "1", "--consistent", "--lease", "2a"], true),
        (&["put", "a", "1", "--if-revision", "7"], false),
        (&["put", "a", "1", "--consistent", "--ttl", "30s"], false),
        (&["put", "a", "1", "--consistent", "--ack", "2"], false),
        (&["get", "a", "--consistent", "--rev", "7", "--stale"], true),
        (&["get", "a", "--rev", "7"], false),
        (&["list", "--consistent", "--rev", "0"], false),
        (&["delete", "--prefix", "a/", "--consistent"], true),
        (&["watch", "--consistent", "a/", "--rev", "7"], true),
        (&["watch", "--consistent", "--members"], false),
        (&["lease", "keep-alive", "2a", "--once"], true),
        (&["lease", "grant"], false),
        (&["compact", "0"], false),
    ] {
        let all = ["dui"].iter().chain(given);
        assert_eq!(Cli::try_parse_from(all).is_ok(), valid, "{given:?}");
    }
}

#[test]
fn a_command_for_a_lock_stands_behind_two_dashes() {
    for (given, valid) in [
        (&["lock", "a"][..], true),
        (&["lock", "a", "--json"], true),
        (&["lock", "a", "--", "ls", "--all", "--json"], true),
        (
            &["lock", "a", "--wait", "0s", "--timeout", "1m", "--", "ls"],
            true,
        ),
        (&["elect", "a", "--value", "x", "--", "ls"], true),
        (&["lock", "a", "ls"], false),
        (&["lock", "a", "--json", "--", "ls"], false),
        (&["lock", "a", "--timeout", "1m"], false),
        (&["lock", "a", "--slots", "0"], false),
        (&["elect", "a", "--slots", "2"], false),
        (&["lock"], false),
        (&["put", "a", "1", "--consistent", "--guarded"], true),
        (&["put", "a", "1", "--guarded"], false),
    ] {
        let all = ["dui"].iter().chain(given);
        assert_eq!(Cli::try_parse_from(all).is_ok(), valid, "{given:?}");
    }
}

#[test]
fn entries_are_moved_from_etcd_or_back() {
    for (given, valid) in [
        (
            &["migrate", "etcd", "http://a:2379,http://b:2379"][..],
            true,
        ),
        (
            &["migrate", "etcd", "a:2379", "--back", "--prefix", "x/"],
            true,
        ),
        (
            &["migrate", "etcd", "a:2379", "--etcd-cert", "a.pem"],
            false,
        ),
        (&["migrate", "etcd"], false),
        (&["migrate"], false),
    ] {
        let all = ["dui"].iter().chain(given);
        assert_eq!(Cli::try_parse_from(all).is_ok(), valid, "{given:?}");
    }
}

#[test]
fn what_is_watched_can_be_combined() {
    for (given, valid) in [
        (&["--members", "--event", "--shared"][..], true),
        (&["--event", "deploy", "--no-follow"], true),
        (&["--event", "deploy", "restart"], false),
    ] {
        let all = ["dui", "watch"].iter().chain(given);
        assert_eq!(Cli::try_parse_from(all).is_ok(), valid, "{given:?}");
    }
}

#[test]
fn who_leads_and_who_votes_is_asked_and_said_with_one_command_each() {
    for (given, valid) in [
        (&["leader"][..], true),
        (&["leader", "--watch", "--json"], true),
        (&["leader", "move", "bo", "--json"], true),
        (&["leader", "move"], false),
        (&["leader", "--watch", "move", "bo"], false),
        (&["managers", "promote", "bo"], true),
        (&["managers", "demote"], false),
        (&["managers", "dismiss", "bo"], false),
    ] {
        let all = ["dui"].iter().chain(given);
        assert_eq!(Cli::try_parse_from(all).is_ok(), valid, "{given:?}");
    }
}

#[test]
fn keys_are_shown_and_made_with_one_command() {
    for (given, valid) in [
        (&["keys"][..], true),
        (&["keys", "--json"], true),
        (&["keys", "generate", "--out", "x"], true),
        (&["keys", "--json", "generate"], false),
        (&["keys", "send"], false),
    ] {
        let all = ["dui"].iter().chain(given);
        assert_eq!(Cli::try_parse_from(all).is_ok(), valid, "{given:?}");
    }
}

#[test]
fn a_cluster_name_is_checked_before_any_node_is_started() {
    let error = Cli::try_parse_from(["dui", "up", "--cluster", "a b"]).unwrap_err();
    assert_eq!(error.exit_code(), 2);
    assert!(error.to_string().contains("cluster name"), "{error}");
}

#[test]
fn a_flag_without_its_value_is_refused_and_not_taken_for_no_flag() {
    // A script may pass "$DIR" while this variable is not set. If the parser ignored a flag with an
    // empty value, the node would have no data directory and would store nothing.
    for given in ["--data-dir", "--key-file", "--name", "--advertise"] {
        let error = Cli::try_parse_from(["dui", "run", given, ""]).unwrap_err();
        assert!(error.to_string().contains("omit the flag"), "{error}");
    }
    assert!(Cli::try_parse_from(["dui", "run", "--join", ""]).is_ok());
}

#[test]
fn a_switch_needs_no_value_and_takes_one() {
    for (given, valid) in [
        ("--insecure", true),
        ("--api-insecure", true),
        ("--insecure=false", true),
        ("--insecure=x", false),
    ] {
        assert_eq!(
            Cli::try_parse_from(["dui", "run", given]).is_ok(),
            valid,
            "{given}"
        );
    }
}

#[test]
fn a_proposal_is_abandoned_by_the_new_flag_and_by_the_old_one() {
    for flag in ["--abandon-bootstrap", "--abandon-founding"] {
        let cli = Cli::try_parse_from(["dui", "recover", flag]).unwrap();
        let Command::Recover(args) = cli.command else {
            panic!("{cli:?}");
        };
        assert!(args.abandon_bootstrap, "{flag}");
    }
    let help = Cli::try_parse_from(["dui", "recover", "--help"]).unwrap_err();
    let help = help.to_string();
    assert!(help.contains("--abandon-bootstrap"), "{help}");
    assert!(!help.contains("--abandon-founding"), "{help}");
}

#[test]
fn completion_offers_the_words_that_a_flag_takes() {
    let cli = Cli::command();
    let words = |command: &str, flag: &str| {
        let command = cli.find_subcommand(command).unwrap();
        let mut flags = command.get_arguments();
        let flag = flags.find(|each| each.get_long() == Some(flag)).unwrap();
        let words = flag.get_possible_values().into_iter();
        let words: Vec<_> = words.map(|word| word.get_name().to_owned()).collect();
        words.join(" ")
    };
    assert_eq!(words("run", "role"), "manager worker");
    assert_eq!(words("run", "log-format"), "text json");
    assert_eq!(words("run", "log-level"), "error warn info debug trace");
    assert_eq!(words("members", "state"), "alive suspect failed left");
    assert_eq!(words("members", "role"), "manager worker");
    assert_eq!(words("members", "output"), "table wide name json jsonl");
    assert_eq!(words("recover", "shared"), "keep discard");
    assert_eq!(words("run", "name"), "");
}
