#!/usr/bin/env python3
"""A sharded service with one coordinator, built on the HTTP API of the local agent.

    worker.py http://127.0.0.1:18083 DATA_DIR/http.service-token

Each worker owns some of 16 shards, and follows its peers and the keys under flags/. One of them
leads. The shards of a worker that stops, crashes or freezes move, because its tag is held.
"""

import http.client
import json
import os
import signal
import sys
import threading
import time
import traceback
import urllib.error
import urllib.request
from collections.abc import Callable, Iterator
from contextlib import suppress
from functools import partial
from itertools import chain
from pathlib import Path
from typing import Any

SHARDS = range(16)
# A real worker would serve its shards at this port.
TAGS = {"worker": "on", "worker_port": "9000"}
ELECTION = "/v1/elections/coordinator"
FAILURES = (OSError, http.client.HTTPException)
# Unlike time.monotonic() on Linux, this clock includes the time that the host is suspended.
CLOCK = getattr(time, "CLOCK_BOOTTIME", time.CLOCK_MONOTONIC)
STATE: dict[str, object] = {}
OUTPUT = threading.RLock()


class Agent:
    def __init__(self, url: str, token_file: Path) -> None:
        self.url, self.token_file = url, token_file
        self.opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))

    def open(self, method: str, path: str, body: object = None) -> http.client.HTTPResponse:
        headers = {
            "Authorization": f"Bearer {self.token_file.read_text().strip()}",
            "Content-Type": "application/json",
        }
        data = None if body is None else json.dumps(body).encode()
        request = urllib.request.Request(self.url + path, data, headers, method=method)
        # A stream without events has a comment every 15 s.
        response: http.client.HTTPResponse = self.opener.open(request, timeout=45)
        return response

    def call(self, method: str, path: str, body: object = None) -> Any:
        with self.open(method, path, body) as response:
            return json.loads(response.read() or "null")


def events(stream: http.client.HTTPResponse) -> Iterator[dict[str, Any]]:
    """The objects of a stream of server-sent events."""
    for line in stream:
        if line.startswith(b"data:") and line.endswith(b"\n"):
            yield json.loads(line.removeprefix(b"data:"))


def apply(name: str, value: object) -> None:
    """Prints a change. A real worker acts on it."""
    with OUTPUT:
        if STATE.get(name) != value:
            print(name, value, flush=True)
        STATE[name] = value


def offer(agent: Agent) -> None:
    """Holds this worker's tags, for as long as the response is open."""
    with agent.open("POST", "/v1/holds", {"tags": TAGS, "ttl_ms": 10_000}) as stream:
        for opened in events(stream):
            # Fails when the hold has ended, as after a restart of the agent.
            while True:
                agent.call("POST", f"/v1/holds/{opened['id']}", {})
                time.sleep(2)


def follow_members(agent: Agent) -> None:
    """Ownership is not a lock: two views may differ."""
    name = agent.call("GET", "/v1/node")["name"]

    def is_mine(shard: int) -> bool:
        owners = agent.call("GET", f"/v1/owners/shard/{shard}?tag=worker=on")
        return any(owner["name"] == name for owner in owners)

    try:
        # Subscribes before it reads, so that no change falls between the two.
        with agent.open("GET", "/v1/events") as stream:
            for _ in chain([None], events(stream)):
                apply("shards", [shard for shard in SHARDS if is_mine(shard)])
                peers = agent.call("GET", "/v1/services/worker")
                apply("peers", [(peer["address"], peer["port"]) for peer in peers])
    finally:
        # The agent is stopped or out of contact, so others may have taken the shards.
        apply("shards", [])


def follow_flags(agent: Agent) -> None:
    """Starts from no flags, because some may have been deleted since the last stream."""
    flags: dict[str, str | None] = {}
    is_caught_up = False
    with agent.open("GET", "/v1/kv-watch?prefix=flags/") as stream:
        for event in events(stream):
            if event["event"] == "put":
                flags[event["key"]] = event.get("value")
            elif event["event"] == "delete":
                flags.pop(event["key"], None)
            elif event["event"] == "caught_up":
                is_caught_up = True
            if is_caught_up:
                apply("flags", dict(flags))


def coordinate(token: int) -> None:
    """One step of the leader's work, well under a second. Send the token with each write."""
    with OUTPUT:
        print(f"coordinating with token {token}", flush=True)


class Coordinator:
    """This worker's part in the election."""

    def __init__(self, agent: Agent) -> None:
        self.agent = agent
        self.grant: str | None = None
        self.is_stopping = False
        # Held during a step of work, so that a resignation never interrupts one.
        self.lock = threading.Lock()

    def lead(self) -> None:
        """Campaigns once, and does one step of work after each renewal."""
        if self.is_stopping:
            return
        token = 0
        try:
            with self.agent.open("POST", f"{ELECTION}/campaign?lease=5s") as stream:
                for event in events(stream):
                    if event["event"] == "waiting":
                        continue
                    if event["event"] not in ("elected", "renewed"):
                        return
                    with self.lock:
                        if event["event"] == "elected":
                            token = event["token"]
                            self.grant = f"token={token}&id={event['id']}"
                        if self.is_stopping:
                            return
                        self.step(token)
        finally:
            self.resign()

    def step(self, token: int) -> None:
        sent = time.clock_gettime(CLOCK)
        renewal = self.agent.call("POST", f"{ELECTION}/renew?{self.grant}")
        deadline = sent + renewal["remaining_ms"] / 1000
        if deadline - time.clock_gettime(CLOCK) > 1:
            coordinate(token)

    def resign(self) -> None:
        """If this fails, the lease expires."""
        with self.lock:
            grant, self.grant = self.grant, None
            if grant is not None:
                with suppress(*FAILURES):
                    self.agent.call("POST", f"{ELECTION}/resign?{grant}")

    def stop(self) -> None:
        self.is_stopping = True
        self.resign()


def repeat(work: Callable[[], None]) -> None:
    """Starts over whenever a stream ends, as when the agent restarts."""
    while True:
        try:
            work()
        except urllib.error.HTTPError as error:
            print(f"{error.url}: {error.read().decode()}", file=sys.stderr)
        except FAILURES as error:
            print(f"cannot reach the agent: {error}", file=sys.stderr)
        time.sleep(1)


def main() -> None:
    if len(sys.argv) != 3:
        sys.exit("usage: worker.py URL TOKEN_FILE")
    agent = Agent(sys.argv[1], Path(sys.argv[2]))
    coordinator = Coordinator(agent)
    # A signal handler would not do: Python discards an exception that interrupts a finalizer.
    stop_signals = {signal.SIGTERM, signal.SIGINT}
    signal.pthread_sigmask(signal.SIG_BLOCK, stop_signals)
    has_crashed = threading.Event()

    def run(work: Callable[[], None]) -> None:
        try:
            repeat(work)
        except Exception:
            traceback.print_exc()
            has_crashed.set()
            os.kill(os.getpid(), signal.SIGTERM)

    followers = [partial(work, agent) for work in (offer, follow_members, follow_flags)]
    for work in (*followers, coordinator.lead):
        threading.Thread(target=run, args=[work], daemon=True).start()
    signal.sigwait(stop_signals)
    coordinator.stop()
    with OUTPUT:
        apply("shards", [])
        # This ends the hold. Unlike a normal exit, it does not fail while another thread is printing.
        os._exit(int(has_crashed.is_set()))


if __name__ == "__main__":
    main()
