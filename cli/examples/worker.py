#!/usr/bin/env python3
"""A sharded service with one coordinator, built on the HTTP API of the local agent.

    worker.py http://127.0.0.1:18083 DATA_DIR/http.service-token

Each worker owns some of 16 shards, and one of them leads. SIGTERM hands both over. The
shards of a worker that crashes or freezes move too, because its tag is held by a connection.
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
from pathlib import Path
from typing import Any

SHARDS = range(16)
ELECTION = "/v1/elections/coordinator"
FAILURES = (OSError, http.client.HTTPException)
# Unlike time.monotonic() on Linux, this clock includes the time that the host is suspended.
CLOCK = getattr(time, "CLOCK_BOOTTIME", time.CLOCK_MONOTONIC)


class Agent:
    """A client of one agent."""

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


def say(line: str) -> None:
    sys.stdout.write(line + "\n")
    sys.stdout.flush()


class Shards:
    """The shards that this worker owns. Ownership is not a lock: two views may differ."""

    def __init__(self, agent: Agent) -> None:
        self.agent = agent
        self.owned: list[int] | None = None
        self.hold: str | None = None
        self.is_draining = False
        self.lock = threading.Lock()

    def offer(self) -> None:
        """Holds the tag that makes this worker eligible, for as long as the response is open."""
        request = {"tags": {"worker": "on"}, "ttl_ms": 10_000, "active": False}
        with self.agent.open("POST", "/v1/holds", request) as stream:
            for opened in events(stream):
                self.hold = f"/v1/holds/{opened['id']}"
                # Fails when the hold has ended, as after a restart of the agent.
                while True:
                    self.renew()
                    time.sleep(2)

    def renew(self) -> None:
        with self.lock:
            if self.hold is not None:
                self.agent.call("POST", self.hold, {"active": not self.is_draining})
        # A node has no event for a change of its own tags. An error here must not end the hold.
        with suppress(urllib.error.HTTPError):
            self.update()

    def follow(self) -> None:
        # Subscribes before it reads, so that no change falls between the two.
        with self.agent.open("GET", "/v1/events") as stream:
            self.update()
            for _ in events(stream):
                self.update()

    def update(self) -> None:
        def owners(shard: int) -> list[str]:
            members = self.agent.call("GET", f"/v1/owners/shard/{shard}?tag=worker=on")
            return [member["name"] for member in members]

        with self.lock:
            name = self.agent.call("GET", "/v1/node")["name"]
            try:
                owned = [shard for shard in SHARDS if name in owners(shard)]
            except urllib.error.HTTPError:
                # The agent is out of contact, and the other members may have taken the shards.
                self.serve([])
                raise
            self.serve(owned)

    def serve(self, owned: list[int]) -> None:
        if owned != self.owned:
            say(f"shards {owned}")
        self.owned = owned

    def drain(self) -> None:
        """Gives the shards to the other workers, while the agent keeps running."""
        self.is_draining = True
        try:
            self.renew()
        except FAILURES as error:
            print(f"cannot hand over the shards: {error}", file=sys.stderr)


def coordinate(token: int) -> None:
    """One step of the leader's work, well under a second. Send the token with each write."""
    say(f"coordinating with token {token}")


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
    shards, coordinator = Shards(agent), Coordinator(agent)
    # A handler that raises an exception would not do: Python discards one that interrupts a finalizer.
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

    for work in (shards.offer, shards.follow, coordinator.lead):
        threading.Thread(target=run, args=[work], daemon=True).start()
    signal.sigwait(stop_signals)
    coordinator.stop()
    shards.drain()
    # Unlike a normal exit, this does not fail while another thread is printing.
    os._exit(int(has_crashed.is_set()))


if __name__ == "__main__":
    main()
