"""Damage: changes the files of a stopped manager, or the memory of a running one."""

import contextlib
import pathlib
import shutil

from tests.robustness.fleet import require

# The layout of a log file: see `header.rs` and `frame.rs` in `crates/disk`.
HEADER_BYTES, FRAME_HEAD_BYTES = 56, 16
# The directory of a Raft log is named after the id of the cluster.
IN_USE = "raft/" + "[0-9a-f]" * 32


def logs(directory):
    """The files of the Raft log in a data directory, the oldest first."""
    return sorted(path for path in directory.glob(f"{IN_USE}/log-*") if path.suffix in ("", ".full"))


def snapshot(directory):
    """The snapshot file in a data directory, or None."""
    return next(directory.glob(f"{IN_USE}/snapshot"), None)


def frames(path):
    """The offset of each frame of a log file."""
    content, offsets, offset = path.read_bytes(), [], HEADER_BYTES
    while length := int.from_bytes(content[offset : offset + 4], "little"):
        offsets.append(offset)
        offset += FRAME_HEAD_BYTES + length
    return offsets


def flip_in_log(directory, chance):
    """Flips a bit before the last frame of the newest log file. Returns the file."""
    path = logs(directory)[-1]
    return flip(path, chance.randrange(frames(path)[-1] * 8))


def flip_in_snapshot(directory, chance):
    """Flips a bit of the snapshot. Returns the file."""
    path = snapshot(directory)
    return flip(path, chance.randrange(path.stat().st_size * 8))


def flip(path, bit):
    content = bytearray(path.read_bytes())
    content[bit // 8] ^= 1 << bit % 8
    path.write_bytes(content)
    return path


def cut_log(directory, chance):
    """Removes at least half of the frames of the newest log file. Returns the file.

    The cut is between two frames, or inside one like an interrupted write.
    """
    path = logs(directory)[-1]
    offsets = frames(path)
    return cut(path, chance.choice(offsets[: len(offsets) // 2 + 1]) + chance.choice([0, FRAME_HEAD_BYTES]))


def cut_log_at(directory, text):
    """Removes the frame that contains this text, and all later frames. Returns the file."""
    path = logs(directory)[-1]
    found = path.read_bytes().index(text)
    return cut(path, max(offset for offset in frames(path) if offset < found))


def cut(path, size):
    with open(path, "r+b") as file:
        file.truncate(size)
    return path


def put_back(copy, directory):
    """Replaces the contents of a data directory with a copy, and removes the copy."""
    for path in directory.iterdir():
        if path.is_dir():
            shutil.rmtree(path)
        else:
            path.unlink()
    shutil.copytree(copy, directory, dirs_exist_ok=True)
    shutil.rmtree(copy)


def is_kept(content, directory):
    """Whether any file in a data directory has this content."""
    for path in directory.rglob("*"):
        # A running manager can remove its other files at any time.
        with contextlib.suppress(FileNotFoundError):
            if path.is_file() and path.stat().st_size == len(content) and path.read_bytes() == content:
                return True
    return False


def change_memory(process, old, new):
    """Replaces a value everywhere in the heap of a paused child process. Both values have the same length."""
    count, part_bytes = 0, 4 << 20
    with open(f"/proc/{process.pid}/mem", "r+b", buffering=0) as memory:
        for line in pathlib.Path(f"/proc/{process.pid}/maps").read_text().splitlines():
            span, mode, _, _, inode, *_ = line.split()
            if (mode, inode) != ("rw-p", "0"):
                continue
            begin, end = (int(address, 16) for address in span.split("-"))
            for start in range(begin, end, part_bytes):
                memory.seek(start)
                part, found = memory.read(min(part_bytes + len(old), end - start)), -1
                while (found := part.find(old, found + 1)) >= 0:
                    memory.seek(start + found)
                    memory.write(new)
                    count += 1
    require(count, f"{old!r} is not in the memory of process {process.pid}")
