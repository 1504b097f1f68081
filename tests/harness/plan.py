"""Plan: which long tests a release repeats, and which programs can share the machine.

A long test that is not named here runs in `make release-check`, beside others.
"""

#: Most long tests wait for timers and use little of two cores.
AT_ONCE = 6

#: These search for a long time. `make test-all` or `make release-check` has a shorter search of each kind.
SOAK_ONLY = frozenset({
    "arm", "exclusion", "fuzz", "linearizable", "long-look", "many-answers", "outsider", "patroni", "repeat",
    "true-verdict",
    "boot-2000", "bootstrap", "chaos", "detect-1000", "groups", "partition-24h", "rumor-1024", "towns", "trust",
})

#: These fill the machine, or have limits on times that need an idle one. So do all benchmarks.
ALONE = SOAK_ONLY | {
    "api-flood", "busy-cpus", "compose", "etcd-e2e", "full-memory", "make-run", "many-locks", "many-workers",
    "migrate", "neighbours", "played-workers", "waiters",
}

#: These compile for long. They begin first, one at a time, and get the processor time that the others leave.
BUILDS = frozenset({"cargo-install", "embed"})

#: These share the images, names and networks of one Docker Engine, so only one of them runs at a time.
DOCKER = frozenset({"deb", "dist", "example", "kubernetes", "matrix", "resolvers", "vault-nomad"})
