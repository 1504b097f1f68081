"""Page: the code blocks of a page, and whether an output is what the page shows. commands.py has the rules."""

import dataclasses
import re
import signal

FENCE = re.compile(r"\s*```([^\s`]*) ?(.*)")
KEYS = {"^C": signal.SIGINT, "^\\": signal.SIGQUIT}
HOSTS = {"ann": 7, "bo": 8, "cy": 9}


@dataclasses.dataclass
class Block:
    """A code block, with the words and the reason after its language."""

    line: int
    language: str
    words: list
    reason: str
    lines: list

    def values(self, name):
        """The values of the words `name=VALUE`."""
        return [word.partition("=")[2] for word in self.words if word.startswith(f"{name}=")]

    @property
    def runs(self):
        return self.language in ("sh", "console") and "norun" not in self.words

    def steps(self):
        """Each command, and the lines that the page shows below it."""
        steps = []
        for line in self.lines:
            if self.language == "console" and not line.startswith(("$ ", "^")):
                steps[-1][1].append(line)
            elif steps and steps[-1][0].endswith("\\") and steps[-1][0] not in KEYS:
                steps[-1][0] += "\n" + line
            elif line.partition("#")[0].strip():
                steps.append([line.removeprefix("$ "), []])
        return steps


def blocks(path):
    """All code blocks of a page."""
    block = None
    for number, line in enumerate(path.read_text(encoding="utf-8").splitlines(), 1):
        fence = FENCE.fullmatch(line)
        if block and fence:
            yield block
            block = None
        elif fence:
            language, *words = fence[1].split(",")
            block = Block(number, language, words, fence[2], [])
        elif block:
            block.lines.append(line)


def promised(shown):
    """The lines that a command must print: the first line, and the heading of each table."""
    return [line for number, line in enumerate(shown) if number == 0 or line.isupper()]


def fits(shown, line):
    """Whether a line of the output matches a line on the page."""
    pattern = ""
    for word in shown.split():
        if word == "…":
            pattern += ".*"
        else:
            word = r"\S+" if re.search(r"[\d…]", word) else f"({'|'.join(HOSTS)})" if word in HOSTS else re.escape(word)
            pattern += rf"\s*{word}(?!\S)"
    return re.fullmatch(pattern + r"\s*", line) is not None


def missing(wanted, output):
    return [shown for shown in wanted if not any(fits(shown, line) for line in output.splitlines())]
