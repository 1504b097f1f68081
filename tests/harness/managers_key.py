"""Managers' key: makes the texts of its files with the commands of dui."""

import os
import pathlib
import subprocess

OPTIONAL = "proof optional\n"
FLAG = "--managers-key-file"


def generate(binary: str) -> str:
    """The managers' file of a new key."""
    return subprocess.check_output([binary, "keys", "generate", "--managers"], text=True)


def public(binary: str, private: str) -> str:
    """The workers' file for this managers' file."""
    return subprocess.check_output([binary, "keys", "public"], input=private, text=True)


def write(path: pathlib.Path, text: str) -> pathlib.Path:
    """Replaces a file at once, because a node can read it at any time."""
    new = path.with_suffix(".new")
    with open(os.open(new, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600), "w") as file:
        file.write(text)
    return new.replace(path)
