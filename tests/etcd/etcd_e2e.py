"""The end-to-end tests of etcd 3.5.16 pass on dui wherever they pass on etcd, except for known differences.

The tests come from Debian 13. They start dui by `etcd-shim/etcd`, with the number of members that each
one needs. A test that does not pass on dui also runs on etcd. The numbers count cases: a test with
subtests counts once for each.

For a trial, name tests by regular expressions: `python3 -m tests.etcd.etcd_e2e Lease TestGateway`.
"""

import re
import sys

from tests.etcd import go_suites
from tests.etcd.go_suites import FAILED, PASSED, SKIPPED, having
from tests.harness import lab, peers, verdict

PACKAGE = "go.etcd.io/etcd/tests/e2e"
# Debian skips most tests by this line.
DEBIANS_SKIP = '\tt.Skip("Debian-disabled: Curl using gnutls")\n'
# Tests with these names do not run.
OUTSIDE = {
    r"Member(Add|Remove|Update|Replace)|AddingMember|Issue6361|ProxyAutoSync|AuthRecoverFromSnapshot":
        "change members through etcd's API",
    r"V2": "use API v2",
    r"^Test(Etcd(?!TLSVersion|Corrupt)|Grpcproxy|(Bootstrap|FailoverOn)Defrag|ServerJson|ConnectionReject|Authority)":
        "check etcd's own flags, its log or its gRPC proxy",
    r"EtcdCorruptHash|Detects?Corruption|InPlaceRecovery": "damage or replace etcd's own files",
}
METRIC = r"(?m)^\s*(dui|etcd|grpc|process)_\w+[{ ]"
# For the cases with these names: the reason, and what their test then prints. They must pass on etcd and fail on dui.
# So this list cannot outlive a difference.
DIFFERENCES = {
    r"TestCtlV3GetFormat": ("it expects the ids that etcd derives from its flags", r"#3: error"),
    r"TestCtlV3DefragOffline.*": ("it opens the database file in etcd's data directory", r"DefragData"),
    r"TestHTTPLivezReadyzHandler/corrupt": ("it damages the database file in etcd's data directory", r"member/snap/db"),
    r"TestRestoreCompactionRevBump":
        ("it starts a member on the data directory that etcdutl writes", r"Ensuring the restored member"),
    r"TestHTTP\w+/network_partitioned":
        ("it cuts a proxy in front of etcd's peer URL, and nodes of dui connect directly", r"actual  : 200"),
    r"TestV3Metrics.*": ("it expects etcd's inner counters and its exact version in /metrics", METRIC),
    r"TestV3CurlCipherSuitesValid": ("it expects etcd's exact version in /metrics", METRIC),
    r"TestConnectionMultiplexing/.*v2": ("it uses API v2", r"--- PASS: \S+/clientv3"),
    r"TestConnectionMultiplexing/ServerTLSAndNonTLS/ClientNonTLS/.*":
        ("etcd's flags can allow plain text on a port with TLS, and dui refuses it", r"this port has TLS"),
}
# These fail on Debian's etcd, because Debian builds it and the tests with a newer library for the JSON gateway.
# Any other failure on etcd means that the set-up is broken.
FAIL_ON_ETCD = {"TestV3CurlTxn", "TestV3CurlMaintenanceHash", "TestV3CurlProclaimMissiongLeaderKeyNoTLS",
                "TestV3CurlResignMissiongLeaderKeyNoTLS"}
# These tests have limits on times, and need the processors for themselves.
ALONE = r"WatchDelay|MaxStreams.*Medium|CertCNWithWithConcurrent"
TESTS = 220
# The cases that need etcd's failpoints or an older release of etcd.
SKIPS_MAX = 24


def main(show):
    peers.etcd(peers.ETCD_SUITE)
    peers.etcdctl()
    lab.need("curl", "apt-get install curl")
    go_suites.edit(PACKAGE, {DEBIANS_SKIP: ""})
    go_suites.build(PACKAGE)
    show.binary = lab.binary()
    lab.enter_namespace()
    dui, etcd = (go_suites.Runner(show, PACKAGE, store) for store in ("dui", "etcd"))
    runs = run(dui, chosen(show, dui.tests()))
    again = [test for test in runs if set(runs[test].cases.values()) != {PASSED}]
    judge(show, runs, go_suites.outcomes(run(etcd, again)))


def chosen(show, every):
    tests = every
    for rule, why in OUTSIDE.items():
        outside = [test for test in tests if re.search(rule, test)]
        tests = [test for test in tests if test not in outside]
        show.say(f"     {len(outside)} tests are outside, because they {why}: {' '.join(outside)}")
    show.must(len(tests) == TESTS, f"{len(tests)} of {len(every)} tests apply to dui; expected {TESTS}")
    if sys.argv[1:]:
        verdict.trial("only some tests were chosen")
        tests = [test for test in tests if re.search("|".join(sys.argv[1:]), test)]
    return tests


def run(runner, tests):
    alone = [test for test in tests if re.search(ALONE, test)]
    flags = ("-bin-dir", runner.binaries)
    return runner.run([test for test in tests if test not in alone], *flags) | runner.run(alone, *flags, at_once=1)


def judge(show, runs, theirs):
    ours = go_suites.outcomes(runs)
    others = sorted(ours.keys() - having(PASSED, ours))
    for case in others:
        show.say(f"     {case}: dui {ours[case]}, etcd {theirs.get(case, 'has no such case')}")
    known = set()
    for rule, (_, sign) in DIFFERENCES.items():
        cases = {case: run for run in runs.values() for case in run.cases if re.fullmatch(rule, case)}
        known.update(cases)
        if cases or not sys.argv[1:]:
            wrong = [case for case, run in cases.items()
                     if (ours[case], theirs.get(case)) != (FAILED, PASSED) or not re.search(sign, run.said)]
            show.must(cases and not wrong, f"{rule} passes on etcd, and fails on dui as listed" + lab.listed(wrong))
    worse = [case for case in others if case not in known and ours[case] != theirs.get(case)]
    show.must(not worse, f"{len(worse)} other cases do worse on dui than on etcd" + lab.listed(worse))
    broken = sorted(having(FAILED, theirs) - FAIL_ON_ETCD)
    show.must(not broken, f"{len(broken)} cases fail on etcd unexpectedly" + lab.listed(broken))
    show.must(len(having(SKIPPED, ours)) <= SKIPS_MAX, f"dui: {go_suites.summary(ours)}; {SKIPS_MAX} may be skipped")
    for outcome, word in go_suites.WORDS.items():
        show.figure(f"end-to-end tests of etcd 3.5.16, {word}", "cases", [len(having(outcome, ours))])


if __name__ == "__main__":
    verdict.run("etcd-e2e", main, namespace=False, limits=[
        "each case that passes on etcd passes on dui, on a cluster of the size that it asks for; a skip is no pass",
        *(f"outside: tests that {why}" for why in OUTSIDE.values()),
        *(f"known difference: `{rule}`: {why}" for rule, (why, _) in DIFFERENCES.items()),
    ])
