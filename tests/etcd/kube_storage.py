"""The tests of Kubernetes' storage layer pass on dui, as they do on etcd.

They are those of `pkg/storage/etcd3` in Kubernetes 1.20, from Debian 13. They embed etcd.
`kube_cluster.go` replaces that part, and starts a new etcd or dui for each test.
"""

import pathlib
import shutil

from tests.etcd import go_suites
from tests.harness import lab, peers, verdict

PACKAGE = "k8s.io/apiserver/pkg/storage/etcd3"
TESTS = 41
# Debian's libraries are newer than the tests.
EDITS = {
    '"go.etcd.io/etcd/clientv3"': '"go.etcd.io/etcd/client/v3"',
    '"go.etcd.io/etcd/etcdserver/api/v3rpc/rpctypes"': '"go.etcd.io/etcd/api/v3rpc/rpctypes"',
    '"go.etcd.io/etcd/mvcc/mvccpb"': '"go.etcd.io/etcd/api/mvccpb"',
    "defer featuregatetesting.": "featuregatetesting.",
    "features.RemainingItemCount, true)()": "features.RemainingItemCount, true)",
}


def main(show):
    peers.etcd()
    go_suites.edit(PACKAGE, EDITS)
    stand_in = go_suites.sources("go.etcd.io/etcd/integration")
    stand_in.mkdir(exist_ok=True)
    shutil.copy(pathlib.Path(__file__).with_name("kube_cluster.go"), stand_in)
    go_suites.build(PACKAGE)
    show.binary = lab.binary()
    lab.enter_namespace()
    passes = {store: passing(show, store) for store in ("etcd", "dui")}
    show.figure("storage tests of Kubernetes 1.20", "tests", [passes["dui"]], "etcd", [passes["etcd"]])


def passing(show, store):
    """The number of tests that pass with all their subtests."""
    runner = go_suites.Runner(show, PACKAGE, store)
    runs = runner.run(runner.tests())
    others = [test for test, run in runs.items() if set(run.cases.values()) != {go_suites.PASSED}]
    passes = len(runs) - len(others)
    show.must(passes == len(runs) == TESTS, f"{store}: {passes} of {len(runs)} tests pass; expected {TESTS}"
              + lab.listed(others))
    return passes


if __name__ == "__main__":
    verdict.run("kube-storage", main, namespace=False, limits=[
        f"all {TESTS} tests pass on etcd and on dui, each on a new cluster of one member; a skip is no pass",
    ])
