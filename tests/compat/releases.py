"""Releases: the commits whose clusters, data directories and backups must keep working."""

import os
import pathlib
import typing

from tests.compat import build
from tests.robustness import snapshots

FIXTURES = pathlib.Path(__file__).with_name("fixtures")
# The newest cluster version that this build knows. `upgrade` fails if a cluster ends at another one.
CLUSTER_VERSION = 8


class Release(typing.NamedTuple):
    commit: str
    cluster_version: int

    @property
    def has_consistent_entries(self):
        return self.cluster_version >= 2

    @property
    def has_users(self) -> bool:
        """Services came with the same release."""
        return self.cluster_version >= 5

    @property
    def has_init(self) -> bool:
        """Whether it has `dui init` and `dui join`."""
        return self.cluster_version >= 6

    @property
    def has_sessions(self) -> bool:
        """Consul's. Shared entries came into backups with the same version."""
        return self.cluster_version >= 7

    @property
    def has_stamps(self) -> bool:
        """Records of jobs, prepared secrets, and tokens with a quota or a certificate came with the same release."""
        return self.cluster_version >= 8

    @property
    def is_behind(self) -> bool:
        """Whether an upgrade to this build raises the cluster version."""
        return self.cluster_version < CLUSTER_VERSION

    @property
    def batch(self):
        """The quickest way to a snapshot that this release understands."""
        return snapshots.large_records if self.has_consistent_entries else snapshots.many_records

    def binary(self, say, builder=build.binary):
        """Builds this release once, unless the directory in `DUI_RELEASES` has it as `dui-COMMIT`."""
        if directory := os.environ.get("DUI_RELEASES"):
            path = pathlib.Path(directory).resolve() / f"dui-{self.commit}"
            if path.exists():
                return str(path)
        say(f"     {self.commit} is built in {build.directory(self.commit)}")
        return str(builder(self.commit))


RELEASES = [
    Release("4ec9aad4", 1),
    Release("8f292eb4", 2),
    Release("b017cf02", 5),
    Release("0aa44f28", 7),
    Release("cfaf14ac", 8),
]
