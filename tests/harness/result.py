"""Result: what one run of a benchmark or a long test found, and under which conditions."""

import dataclasses
import json
import os
import pathlib
import platform
import re
import statistics
import tomllib
import typing
from collections.abc import Sequence

HOLDS, FALLS_SHORT, TRIAL = "holds", "falls short", "only a trial"
#: The folder of the repository that has the published results.
RESULTS = "bench/results"


@dataclasses.dataclass(frozen=True)
class Samples:
    median: float
    lowest: float
    highest: float
    count: int

    @classmethod
    def of(cls, values: Sequence[float]) -> typing.Self:
        return cls(round(statistics.median(values), 4), round(min(values), 4), round(max(values), 4), len(values))


@dataclasses.dataclass(frozen=True)
class Figure:
    """A quantity of dui, and perhaps of a peer."""

    what: str
    unit: str
    ours: Samples
    peer: str = ""
    theirs: Samples | None = None
    #: The ratio that we want to reach. It does not decide the verdict.
    aim: float | None = None

    @property
    def ratio(self) -> float | None:
        """The median of dui divided by that of the peer, with three digits."""
        return float(f"{self.ours.median / self.theirs.median:.3g}") if self.theirs and self.theirs.median else None

    @property
    def is_within_noise(self) -> bool:
        """Whether the median of one side lies in the range of the other."""
        pairs = [(self.ours, self.theirs), (self.theirs, self.ours)] if self.theirs else []
        return self.ratio == 1 or any(other.lowest <= one.median <= other.highest for one, other in pairs)

    @property
    def more_is_better(self) -> bool:
        """Requests per second and passed tests are gains. All other units measure a cost."""
        return self.unit in ("/s", "tests")

    @property
    def meets_aim(self) -> bool | None:
        """None if there is no aim, or no ratio."""
        if not self.aim or self.ratio is None:
            return None
        return self.ratio >= self.aim if self.more_is_better else self.ratio <= self.aim


@dataclasses.dataclass
class Result:
    name: str
    command: str
    date: str
    hardware: str
    #: What each tested binary printed for `--version`.
    versions: list[str]
    #: The commit of the scripts, and of the simulators and examples that they build.
    checkout: str
    #: What each peer or load program printed as its version.
    peers: dict[str, str]
    conditions: list[str]
    checks: int
    failures: list[str]
    #: The reasons why the run did less than a full one.
    trials: list[str]
    figures: list[Figure]
    #: The aims that the run did not reach. They do not decide the verdict.
    misses: list[str] = dataclasses.field(default_factory=list)
    #: The version of the binary under test. For a simulation, that of the checkout.
    release: str = ""
    #: The commit that the binary under test is made from, or that it would be made from.
    commit: str = ""
    seconds: int = 0
    #: What has failed in earlier runs with the same binary.
    earlier_failures: list[str] = dataclasses.field(default_factory=list)

    @property
    def binary(self) -> str:
        return f"dui {self.release} ({self.commit})"

    @property
    def verdict(self) -> str:
        if self.failures or not (self.checks or self.figures):
            return FALLS_SHORT
        return TRIAL if self.trials else HOLDS

    def write(self, directory: pathlib.Path) -> None:
        text = json.dumps({"verdict": self.verdict, **dataclasses.asdict(self)}, indent=1, ensure_ascii=False)
        (directory / f"{self.name}.json").write_text(text + "\n", encoding="utf-8")

    @classmethod
    def read(cls, path: pathlib.Path) -> typing.Self:
        fields = json.loads(path.read_text(encoding="utf-8"))
        stated = fields.pop("verdict")
        fields["figures"] = [
            Figure(**figure | {side: Samples(**figure[side]) for side in ("ours", "theirs") if figure[side]})
            for figure in fields["figures"]
        ]
        result = cls(**fields)
        if stated != result.verdict:
            raise ValueError(f"{path} says '{stated}', but its checks give '{result.verdict}'")
        return result


def latest(name: str, *directories: pathlib.Path) -> Result | None:
    """The result of a program, from the first directory that has one."""
    return next((Result.read(path) for it in directories if (path := it / f"{name}.json").exists()), None)


def release() -> str:
    """The version of this checkout."""
    manifest = pathlib.Path(__file__).parents[2] / "Cargo.toml"
    return str(tomllib.loads(manifest.read_text(encoding="utf-8"))["workspace"]["package"]["version"])


def hardware() -> str:
    facts = dict(re.findall(r"^(.+?)\s*: (.*)", pathlib.Path("/proc/cpuinfo").read_text(), re.MULTILINE))
    processor = facts.get("model name", platform.machine())
    # Virtual machines give one name to generations whose speeds differ by a factor of two.
    if "cpu family" in facts:
        processor += f" (family {facts['cpu family']}, model {facts['model']})"
    memory_gib = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE") / 2**30
    kernel = ".".join(platform.release().split(".")[:2])
    return (f"{len(os.sched_getaffinity(0))} cores of {processor}, "
            f"{memory_gib:.0f} GiB, {platform.system()} {kernel}")
