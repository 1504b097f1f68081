"""Simulator: builds and runs the simulators for shows, with low priority."""

import atexit
import os
import subprocess

from tests.harness import lab

BUGS = ("flat-refutation", "runless-window", "stale-suspicion", "adopted-leaver", "strangers-ack")


def binary(profile="release", bugs=False):
    """Builds `dui-sim`. With `bugs`, its nodes can make deliberate mistakes."""
    return build("dui-sim", profile, "bugs" if bugs else None, os.environ)


def groups():
    """Builds `dui-groups`. A panic in it only ends the task that causes the panic."""
    return build("dui-groups", "release", "simulation", os.environ | {"CARGO_PROFILE_RELEASE_PANIC": "unwind"})


def build(package, profile, feature, env):
    lab.need("cargo", "install Rust from https://rustup.rs")
    target = lab.target()
    argv = ["nice", "cargo", "build", "--quiet", "-p", package]
    if profile == "release":
        argv.append("--release")
    if feature:
        # This build has its own directory, so that it does not replace a build without the feature.
        target /= feature
        argv += ["--features", feature, "--target-dir", str(target)]
    subprocess.run(argv, cwd=lab.REPO, env=env, check=True)
    return str(target / ("release" if profile == "release" else "debug") / package)


def start(argv):
    """Starts a run. If it still runs when the show ends, it is killed."""
    process = subprocess.Popen(["nice", *map(str, argv)], stdout=subprocess.PIPE, text=True)
    atexit.register(process.kill)
    return process


def output(show, process):
    """Returns the output of a run. The show also prints each line at once."""
    lines = []
    for line in process.stdout:
        show.say("     " + line.rstrip())
        lines.append(line)
    process.wait()
    return "".join(lines)


def run(*argv):
    """The exit code and the output of a run."""
    process = start(argv)
    output, _ = process.communicate()
    return process.returncode, output
