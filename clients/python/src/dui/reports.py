"""Reports: what the client tells the logger `dui`.

The logger has no handler of its own. So if a program has not set up logging, warnings reach stderr.
"""

from __future__ import annotations

import logging

from .signals import now

LOG = logging.getLogger("dui")
# An outage ends all locks of a client at once. This many warnings of one kind are enough.
WARNINGS_MAX = 10
PERIOD_S = 10.0


class Warnings:
    """Logs warnings. If one kind is too frequent, the rest get the level debug."""

    def __init__(self) -> None:
        # For each text: when its period ends, and how often it came in that period.
        self._counts: dict[str, tuple[float, int]] = {}

    def warn(self, text: str, *values: object) -> None:
        ends, count = self._counts.get(text, (0.0, 0))
        if now() >= ends:
            ends, count = now() + PERIOD_S, 0
        self._counts[text] = ends, count + 1
        if count == WARNINGS_MAX - 1:
            text += f" (for up to {PERIOD_S:g} s, more reports of this kind have the level debug)"
        LOG.log(logging.WARNING if count < WARNINGS_MAX else logging.DEBUG, text, *values)
