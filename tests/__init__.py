"""Tests with real processes. Modules that run as `python3 -m tests.…` can import the harness in `bench/shows`."""

import pathlib
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "bench" / "shows"))
