"""Player: the Python client as a holder for the contract's test.

    python player.py threads|asyncio|gunicorn|gevent|uvicorn

It reads commands on stdin, and prints events. With the last three kinds, a real server runs the
client. This process starts the server, and forwards each command to it as a request.
"""

import asyncio
import importlib
import os
import pathlib
import socket
import subprocess
import sys

# The servers run in this directory, and listen on a socket that they inherit.
HERE = pathlib.Path(__file__).parent
GUNICORN = "gunicorn --preload --workers 1 --no-control-socket --timeout 0 --graceful-timeout 0 --log-level error"
SERVERS = {
    "gunicorn": f"{GUNICORN} --bind fd://{{fd}} with_threads:app",
    "gevent": f"{GUNICORN} --bind fd://{{fd}} --worker-class gevent with_threads:app",
    "uvicorn": "uvicorn --fd {fd} --lifespan off --log-level error with_asyncio:app",
}


def post(address: tuple[str, int], line: str) -> None:
    """Returns when the server has begun the command, so that commands keep their order."""
    body = line.encode()
    with socket.create_connection(address) as server:
        server.sendall(
            b"POST / HTTP/1.1\r\nhost: x\r\nconnection: close\r\ncontent-length: %d\r\n\r\n" % len(body) + body
        )
        status = server.makefile("rb").readline()
    assert b" 204 " in status, f"the server answers {line!r} with {status!r}"


def forward(command: str) -> None:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        address, words = listener.getsockname(), command.format(fd=listener.fileno()).split()
        paths = [os.path.abspath(it) for it in os.environ.get("PYTHONPATH", "").split(os.pathsep) if it]
        server = subprocess.Popen(
            [sys.executable, "-B", "-m", *words],
            cwd=HERE,
            env={**os.environ, "PYTHONPATH": os.pathsep.join(paths)},
            stdin=subprocess.DEVNULL,
            pass_fds=[listener.fileno()],
        )
    try:
        post(address, "ready -")
        for line in sys.stdin:
            post(address, line)
    finally:
        server.terminate()
        server.wait()


def with_threads() -> None:
    player = importlib.import_module("with_threads")
    player.play("ready -")
    for line in sys.stdin:
        player.play(line)
    player.CLIENT.close()


async def with_asyncio() -> None:
    player = importlib.import_module("with_asyncio")
    player.play("ready -")
    while line := await asyncio.to_thread(sys.stdin.readline):
        player.play(line)
    await player.CLIENT.aclose()


if __name__ == "__main__":
    sys.dont_write_bytecode = True
    if sys.argv[1] == "threads":
        with_threads()
    elif sys.argv[1] == "asyncio":
        asyncio.run(with_asyncio())
    else:
        forward(SERVERS[sys.argv[1]])
