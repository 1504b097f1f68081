"""Callers: many tasks or threads put through one Python client, for `native-speed`.

    callers.py tasks|threads COUNT SECONDS

For each line on stdin, they put for so many seconds. The program then prints the number of puts.
"""

import asyncio
import sys
import time
from concurrent.futures import ThreadPoolExecutor

import dui

VALUE = b"x" * 256


async def as_tasks(count: int, seconds: float) -> None:
    async def put(key: str, end: float) -> int:
        puts = 0
        while time.monotonic() < end:
            await client.put_consistent(key, VALUE)
            puts += 1
        return puts

    async with dui.AsyncClient.from_env() as client:
        for _ in sys.stdin:
            end = time.monotonic() + seconds
            print(sum(await asyncio.gather(*(put(f"callers/{it}", end) for it in range(count)))), flush=True)


def as_threads(count: int, seconds: float) -> None:
    def put(key: str, end: float) -> int:
        puts = 0
        while time.monotonic() < end:
            client.put_consistent(key, VALUE)
            puts += 1
        return puts

    with dui.Client.from_env() as client, ThreadPoolExecutor(count) as threads:
        for _ in sys.stdin:
            ends = [time.monotonic() + seconds] * count
            print(sum(threads.map(put, (f"callers/{it}" for it in range(count)), ends)), flush=True)


if __name__ == "__main__":
    kind, count, seconds = sys.argv[1], int(sys.argv[2]), float(sys.argv[3])
    if kind == "tasks":
        asyncio.run(as_tasks(count, seconds))
    else:
        as_threads(count, seconds)
