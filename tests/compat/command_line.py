"""The command line of a binary, as its help describes it: commands, flags, their values, and variables."""

import os
import re
import subprocess
from collections.abc import Iterator

FLAG = re.compile(r"(?:  (-\w), |      )(--[\w-]+)(\[=<| \[<| <)?")


def run(binary: str, *words: str, **variables: str) -> subprocess.CompletedProcess[str]:
    """Runs a command without the settings of the user."""
    environment = {"PATH": os.environ["PATH"], **variables}
    return subprocess.run(
        [binary, *words],
        env=environment,
        cwd=variables.get("HOME"),
        input="",
        capture_output=True,
        text=True,
        timeout=60,
    )


def facts(binary: str, *words: str) -> Iterator[str]:
    page = run(binary, *words, "--help")
    page.check_returncode()
    command = " ".join(["dui", *words])
    yield f"command {command}"
    sections = re.findall(r"^(\S.*):\n((?:(?: .*)?\n)+)", page.stdout, re.MULTILINE)
    for title, text in sections:
        if title == "Environment":
            yield from (f"variable {name}" for name in re.findall(r"^  ([A-Z_]+) ", text, re.MULTILINE))
        elif title == "Commands" or not words:
            for name in re.findall(r"^  ([a-z][a-z-]*)  ", text, re.MULTILINE):
                if name != "help":
                    yield from facts(binary, *words, name)
        for paragraph in re.split(r"\n(?=  -\w, |      --)", text):
            yield from flag_facts(command, paragraph)


def flag_facts(command: str, paragraph: str) -> Iterator[str]:
    found = FLAG.match(paragraph)
    if not found:
        return
    short, long, value = found.groups()
    forms = {None: [""], " <": ["=VALUE", " VALUE"], "[=<": ["", "=VALUE"], " [<": ["", "=VALUE", " VALUE"]}[value]
    yield from (f"flag {command} {long}{form}" for form in forms)
    if short:
        yield f"flag {command} {short} for {long}"
    text = " ".join(paragraph.split())
    choices = re.findall(r"^ +- ([\w-]+)(?::|$)", paragraph, re.MULTILINE)
    for listed in re.findall(r"\[possible values: (.*?)\]", text):
        choices += listed.split(", ")
    yield from (f"flag {command} {long}={choice}" for choice in choices)
    yield from (f"variable {name} for {command} {long}" for name in re.findall(r"\[env: (\w+)", text))


def is_alias(binary: str, fact: str) -> bool:
    """Whether the binary accepts a switch that its help does not list."""
    switch = re.fullmatch(r"flag dui ([a-z -]+ --[\w-]+)", fact)
    return switch is not None and run(binary, *switch[1].split(), "--help").returncode == 0
