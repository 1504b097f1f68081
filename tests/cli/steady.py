"""Steady: replaces the changing parts of a command's output with fixed words.

Ids, times, ports, versions and measured figures become words such as `ID` and `TIME`.
In a table, the word gets as many blanks as the figure needs. Then all columns that only
have blanks are removed, except for the gap between two columns of the table. So the
layout does not depend on the length of a figure.
"""

import json
import re

GAP = 2
# In a table, there are blanks before a figure. After the figure, there are
# blanks or the end of the line.
BEFORE, BEHIND = r"(?<=  )", r"(?=  |$)"
WORDS = (
    (r"\bdui[1t]\.[\w-]{27,}", "TOKEN"),
    (r"\b[0-9a-f]{64}\b", "HASH"),
    (r"(?<=trace )[0-9a-f]{16}\b", "HASH"),
    # The id of an event of `dui watch` has several parts.
    (r"\b[0-9a-f]{32}(?:-\d+)?(?:-[0-9a-f]{6,16})?\b", "ID"),
    (r"^[\w-]{43}$", "TOKEN"),
    (r"^[\w+/]{43}=$", "KEY"),
    (r"\b\d{4}-\d\d-\d\dT[\d:.]+Z", "TIME"),
    (r"(?:\b\d{4}-\d\d-\d\d )?\b\d\d:\d\d:\d\d\b", "TIME"),
    (r"(?<=:)\d{5}\b", "PORT"),
    (r'(?<="index":)\d{9,}', "ID"),
    (r"\b[0-9a-f]{16}\b", "ID"),
    # The id of a lease in a key, and of a cluster in an event id. Both have no zeros at the start.
    (r"(?<=[/~])[0-9a-f]{6,16}\b", "ID"),
    (r"\b\d{12,}\b", "NUMBER"),
    (r"(?<=revision )\d+\b", "N"),
    # The column MATCHED of `dui managers`.
    (r"(?<=  no    )\d+", "N"),
    (BEFORE + r"\d+[smhd]" + BEHIND, "AGE"),
    (BEFORE + r"(?:\d+(?:\.\d+)?ms|\d+\.\d+s)" + BEHIND, "TIME"),
    (r"(?<![\d.])\d+\.\d+(?!\.?\d| %)", "N"),
    (BEFORE + r"(?:\d{3,}" + BEHIND + r"|\d+$)", "N"),
    (r"\b\d+(?= found\b)", "N"),
    (r"^\d+(?= bytes in )", "N"),
    # The size of the store includes keys with the id of a lease.
    (r'(?:(?<=^store      )|(?<="store":\{"bytes":))\d+', "N"),
)
# Changing fields in JSON. All fractions also change.
FIELDS = {
    "after_ms", "at", "build", "create_revision", "found", "heard", "incarnation", "last", "matched", "messages",
    "revision", "rtt_ms", "since", "term", "timestamp", "token", "trace_hash", "ttl_ms", "version",
}
VARIES = "varies"


def steady(output, known):
    """The output with fixed words. `known` maps more changing texts to their words."""
    # The manual page has a "v" before the version.
    words = [(rf"(?:(?<![\w.])|(?<=\bv)){re.escape(text)}(?!\.?\w)", word) for text, word in known.items()]
    lines = [of_json(line) for line in output.split("\n")]
    blocks = "\n".join(lines).split("\n\n")
    return "\n\n".join(of_block(block, [*words, *WORDS]) for block in blocks)


def of_json(line):
    """If the line is a JSON object, each changing field gets a fixed word."""
    try:
        value = json.loads(line) if line.startswith("{") else None
    except ValueError:
        return line
    return line if value is None else json.dumps(of_value(value), separators=(",", ":"), ensure_ascii=False)


def of_value(value):
    if isinstance(value, dict):
        return {name: VARIES if name in FIELDS else of_value(inner) for name, inner in value.items()}
    if isinstance(value, list):
        return [of_value(inner) for inner in in_steady_order(value)]
    return VARIES if isinstance(value, float) else value


def in_steady_order(items):
    """If the items are sorted by id, sorts them by name, because ids change."""
    ids = [item["id"] for item in items if isinstance(item, dict) and {"id", "name"} <= item.keys()]
    is_by_id = len(ids) == len(items) and ids == sorted(ids)
    return sorted(items, key=lambda item: item["name"]) if is_by_id else items


def of_block(block, words):
    """Replaces the changing parts of a block of lines. The block may be a table."""
    changed = block
    for pattern, word in words:
        # The text after the blanks must stay at its place.
        changed = re.sub(rf"(?:{pattern})(?P<blanks>  +)?",
                         lambda found: word.ljust(len(found[0])) if found["blanks"] else word, changed, flags=re.M)
    return block if changed == block else squeezed(changed)


def squeezed(table):
    """Puts the columns of a table as close together as possible."""
    lines = table.split("\n")
    width = max(map(len, lines))
    lines = [line.ljust(width) for line in lines]
    kept, blank = [], 0
    for place, column in enumerate(zip(*lines)):
        blank = blank + 1 if set(column) == {" "} else 0
        if blank <= GAP:
            kept.append(place)
    return "\n".join("".join(line[place] for place in kept).rstrip() for line in lines)
