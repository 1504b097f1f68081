"""Service: a shop with settings, a leader, a job, and calls to another service. Start it several times.

    python examples/service.py

It finds its node through DUI_ADDR, and ends in order on SIGTERM.
"""

import signal
import threading
import urllib.request

import dui

client = dui.Client.from_env()
settings = client.mirror("shop/")
stock = client.mirror_service("stock")
stop = threading.Event()


def index(lock: dui.Lock) -> None:
    """Runs on one replica at a time."""
    while not lock.is_ending:
        if instance := stock.pick():
            with urllib.request.urlopen(f"http://{instance.address}:{instance.port}/", timeout=2) as answer:
                client.put_consistent("index", answer.read(), lock=lock)
        lock.ending(timeout=float(settings.get("shop/interval", b"1")))


def report(lock: dui.Lock) -> None:
    """Runs on one replica, once an hour."""
    client.put_consistent("report", settings.get("shop/title", b"Sales"), lock=lock)


def schedule() -> None:
    while not stop.is_set():
        try:
            client.once("report", cooldown=3600, work=report, stop=stop)
        except dui.Error as error:
            print("the report has failed:", error)
        stop.wait(60)


signal.signal(signal.SIGTERM, lambda *_: stop.set())
with client:
    jobs = threading.Thread(target=schedule, daemon=True)
    jobs.start()
    client.lead("indexer", work=index, stop=stop)
    jobs.join()
