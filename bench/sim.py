"""Simulations: runs `dui sim` for a show.

The figures only depend on the flags. The running time and the memory also depend on this machine.
"""

import json
import os
import subprocess
import time


class Result:
    """The figures of one simulation, with its running time and memory."""

    def __init__(self, figures, wall_s, rss_mib):
        self.figures, self.wall_s, self.rss_mib = figures, wall_s, rss_mib

    def __getitem__(self, name):
        return self.figures[name]


def run(show, **flags):
    """Runs `dui sim --json`. `kill=1` becomes `--kill 1`, and `acquainted=True`
    becomes a flag without a value.
    """
    argv = [show.binary, "sim", "--json"]
    for name, value in flags.items():
        for each in value if isinstance(value, list) else [value]:
            argv.append("--" + name.replace("_", "-"))
            if each is not True:
                argv.append(str(each))
    started = time.monotonic()
    process = subprocess.Popen(argv, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL)
    try:
        out = process.stdout.read()
    except BaseException:
        process.kill()
        raise
    _, status, usage = os.wait4(process.pid, 0)
    process.returncode = os.waitstatus_to_exitcode(status)
    if process.returncode:
        raise OSError(f"{' '.join(argv)} ended with {process.returncode}")
    result = Result(json.loads(out), time.monotonic() - started, usage.ru_maxrss / 1024)
    show.say(f"     dui {' '.join(argv[1:])}")
    show.say(f"     {json.dumps(result.figures)}")
    show.say(f"     {result['virtual_s']:.0f} s simulated in {result.wall_s:.0f} s, "
             f"{result.rss_mib:.0f} MiB")
    return result
