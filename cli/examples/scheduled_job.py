#!/usr/bin/env python3
"""A job that runs once per period in the whole cluster. Start it on every member:

    convoke lead billing -- scheduled_job.py /shared/jobs.db 60

SQLite stands for any store with transactions. The store remembers the highest fencing
token that it has seen, and rejects writes with a lower one.
"""

import os
import signal
import sqlite3
import sys
import time

SCHEMA = """
CREATE TABLE IF NOT EXISTS fence (election TEXT PRIMARY KEY, token INTEGER NOT NULL);
CREATE TABLE IF NOT EXISTS runs (period INTEGER PRIMARY KEY, token INTEGER NOT NULL);
"""
RAISE_FENCE = """
INSERT INTO fence VALUES (?, ?)
ON CONFLICT (election) DO UPDATE SET token = excluded.token WHERE excluded.token >= token
"""


def run_once(store: sqlite3.Connection, election: str, token: int, period: int) -> None:
    """Checks the token and writes in one transaction, so that no pause can separate them."""
    with store:
        if store.execute(RAISE_FENCE, (election, token)).rowcount == 0:
            sys.exit(f"the store rejected the stale token {token}")
        # A successor may start within a period that is already done.
        is_due = store.execute("INSERT OR IGNORE INTO runs VALUES (?, ?)", (period, token)).rowcount
    if is_due:
        print(f"ran period {period} with token {token}", flush=True)


def main() -> None:
    if len(sys.argv) != 3 or "CONVOKE_FENCING_TOKEN" not in os.environ:
        sys.exit("usage: convoke lead NAME -- scheduled_job.py DATABASE SECONDS")
    election, token = os.environ["CONVOKE_ELECTION"], int(os.environ["CONVOKE_FENCING_TOKEN"])
    # `convoke lead` stops the job with SIGTERM. The exit rolls back an unfinished transaction.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(0))
    store, seconds = sqlite3.connect(sys.argv[1]), float(sys.argv[2])
    store.executescript(SCHEMA)
    while True:
        run_once(store, election, token, int(time.time() // seconds))
        time.sleep(seconds - time.time() % seconds)


if __name__ == "__main__":
    main()
