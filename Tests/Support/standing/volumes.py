"""What the pods with data do in their volumes. `/own` ends with its pod, and `/data` is a claim that outlives it."""

import json
import os
import sqlite3
import threading
import time
from contextlib import closing, suppress
from pathlib import Path
from typing import Any

from .client import FAILED, fetch

OWN: Path = Path("/own")
DATA: Path = Path("/data")
BEATS: str = "beats"
BEAT_SECONDS: float = 0.5
REPORT_SECONDS: float = 2
RUNS: str = """
    SELECT min(number), max(number)
    FROM (SELECT number, number - row_number() OVER (ORDER BY number) AS run FROM entries) GROUP BY run ORDER BY run
"""


def make_mark(folder: Path) -> None:
    """Keeps an earlier container's mark. A new one survives a power cut before anybody hears of it."""
    if (folder / "mark").exists():
        return
    with open(folder / "mark.new", "w") as file:
        print(os.urandom(8).hex(), file=file, flush=True)
        os.fsync(file)
    (folder / "mark.new").rename(folder / "mark")
    directory = os.open(folder, os.O_RDONLY)
    os.fsync(directory)
    os.close(directory)


def report_mark(collector: str, port: int, ended: threading.Event) -> None:
    """Reads the mark each time, so that its loss under a running container shows too."""
    make_mark(OWN)
    while not ended.is_set():
        mark = ""
        with suppress(FileNotFoundError):
            mark = (OWN / "mark").read_text()
        with suppress(*FAILED):  # The next report says the same.
            fetch(collector, port, body=json.dumps([time.time(), os.environ["POD"], mark]), seconds=3)
        ended.wait(REPORT_SECONDS)


def beat() -> None:
    """Writes without any client, as an application's background work does."""
    container = os.urandom(8).hex()
    while True:
        with open(DATA / BEATS, "a") as file:
            file.write(f"{time.time():.3f} {os.environ['POD']} {container} {os.environ['NODE']}\n")
        time.sleep(BEAT_SECONDS)


def store(folder: Path, number: int) -> list[Any]:
    """Commits a row, and returns the runs of all rows. Like most databases, it starts anew in an empty directory."""
    with closing(sqlite3.connect(folder / "entries.db", isolation_level=None)) as database:
        database.execute("PRAGMA synchronous = EXTRA")
        database.execute("CREATE TABLE IF NOT EXISTS entries (number INTEGER PRIMARY KEY)")
        database.execute("INSERT OR IGNORE INTO entries VALUES (?)", (number,))
        return database.execute(RUNS).fetchall()
