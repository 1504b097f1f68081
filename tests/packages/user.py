"""User: what somebody does with a package, outside the checkout and its settings for cargo."""

import contextlib
import os
import pathlib
import shlex
import shutil
import subprocess
import tempfile

from tests.docs import readme
from tests.harness import lab, net, verdict

# Cargo gets the last commit from here, without the changes of the working tree.
GIT_URL = lab.REPO.as_uri()
PATIENCE_S = 60


@contextlib.contextmanager
def empty_directory():
    """Works in a new directory. The stage's own may be on a file system that runs no programs."""
    with tempfile.TemporaryDirectory(prefix="dui-packages-") as path, contextlib.chdir(path):
        yield pathlib.Path(path)


def succeed(*argv, **options):
    """Runs a command and returns its output. If it fails, the package is at fault."""
    done = subprocess.run(argv, capture_output=True, text=True, **options)
    if done.returncode != 0:
        raise lab.FellShort(f"{' '.join(map(str, argv))}: exit code {done.returncode}\n{done.stderr[-3000:]}")
    return done.stdout


def cargo(*arguments):
    """Runs cargo in the current directory. All runs share the compiled libraries."""
    # Cargo unpacks a packaged crate only once for each version and target directory.
    # With a new path to that directory, it cannot verify against the crates of an earlier run.
    target = pathlib.Path("target").absolute()
    if not target.exists():
        shared = lab.REPO / lab.target() / "packages"
        shared.mkdir(parents=True, exist_ok=True)
        target.symlink_to(shared)
    settings = {"CARGO_TARGET_DIR": str(target), "CARGO_PROFILE_DEV_DEBUG": "false", "CARGO_INCREMENTAL": "0"}
    return succeed("cargo", *arguments, env=os.environ | settings)


def readme_example(show: verdict.Show, package: str, dui: pathlib.Path, client: pathlib.Path | None = None) -> None:
    """Types the README's example beside `dui up`, in a network of its own. pip needs the present one first.

    `client` is a wheel of the Python client. Without it, pip gets a copy of the sources.
    """
    lab.need("etcdctl", "make tools")
    variables = {"PATH": f"{dui.parent}:{readme.SYSTEM_PATH}"}
    with empty_directory() as home:
        variables["HOME"] = str(home)
        source = client or shutil.copytree(lab.REPO / readme.CLIENT, home / "client")
        readme.Reader(home, variables).install_client(shlex.quote(str(source)))
        # Without root, only a new user namespace can own a network.
        new, enter = ([], []) if os.geteuid() == 0 else (["--map-root-user"], ["--user", "--preserve-credentials"])
        log = home / "network.log"
        log.touch()
        keeper = show.spawn(["/usr/bin/env", "unshare", "--net", *new, "sh", "-c",
                             "ip link set lo up && echo up && exec sleep infinity"], log, log)
        net.wait_for("the reader has a network", lambda: log.read_text() == "up\n")
        reader = readme.Reader(home, variables, ["nsenter", "--target", str(keeper.pid), "--net", *enter])
        with reader.up():
            readme.check_example(show, package, reader)
        keeper.kill()


def three_with_a_lock(show, dui):
    """Starts three managers of this binary, and passes a lock from one to another."""
    show.binary = str(dui)
    lab.enter_namespace()
    cluster = show.cluster(data=True)
    ann, bo, cy = (cluster.start("--expect", "3", role="manager") for _ in range(3))
    cluster.wait_all_see_all(PATIENCE_S)
    cluster.wait("all three name one leader", cluster.leader, PATIENCE_S)

    def lock(node, wait):
        return [dui, "lock", "job", "--addr", node.client, "--wait", wait]

    printed = show.dir / "token"
    printed.touch()
    holder = show.spawn(lock(ann, f"{PATIENCE_S}s"), out=printed)
    first = int(net.wait_for("a client of the first node has the lock", printed.read_text, PATIENCE_S).split()[-1])
    print_token = ["--", "printenv", "DUI_TOKEN_REVISION"]
    refused = subprocess.run([*lock(bo, "0s"), *print_token], capture_output=True, text=True)
    is_held = refused.returncode == 1 and "holds 'job'" in refused.stderr and not refused.stdout
    show.must(is_held, f"the second node refuses the lock: {refused.stderr.strip()}")
    holder.kill()
    second = int(succeed(*lock(cy, f"{PATIENCE_S}s"), *print_token))
    show.must(second > first, f"after the holder's death the third node grants it: token {second} after {first}")
