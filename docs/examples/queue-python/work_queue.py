"""Runs each line of a file as a task, and retries the tasks that fail or are lost."""
import json
import os
import re
import sys
import time
from collections import deque
from dataclasses import dataclass
from http.client import HTTPException
from urllib.error import HTTPError
from urllib.request import Request, urlopen

TASK_SIZE = {"cpus": 1, "mem": 128}
# Tasks survive a restart of their agent, and five minutes without this program.
FRAMEWORK = {"name": "work-queue", "user": "", "checkpoint": True, "failover_timeout": 300}
ENDED = {"TASK_FINISHED", "TASK_FAILED", "TASK_KILLED", "TASK_ERROR", "TASK_LOST"}
TIMEOUT_SECONDS = 75  # The master sends a heartbeat every 15 seconds.


class Rejected(Exception):
    """An error that reconnecting cannot fix."""


class Master:
    """A client of the scheduler API."""

    def __init__(self, url, token):
        self.url = f"{url.rstrip('/')}/api/v1/scheduler"
        self.headers = {"Content-Type": "application/json", "User-Agent": "rimrock/0.1.0"}
        if token:
            self.headers["Authorization"] = f"Bearer {token}"
        self.framework_id = None
        self.stream_id = None

    def events(self):
        """Subscribes, and yields events until the connection fails."""
        # The same ID on a new connection keeps the framework's tasks.
        info = {**FRAMEWORK, "id": self.framework_id} if self.framework_id else FRAMEWORK
        try:
            stream = self.post("SUBSCRIBE", {"framework_info": info}, {})
        except HTTPError as error:
            if error.code < 500 and error.code != 429:
                raise Rejected(f"HTTP {error.code}: {error.read().decode()}") from error
            raise
        self.stream_id = None
        with stream:
            while length := stream.readline():  # Each event follows a line with its length.
                event = json.loads(stream.read(int(length)))
                if event["type"] == "ERROR":
                    # An error in place of SUBSCRIBED is final. A later one ends only this stream.
                    kind = ConnectionError if self.stream_id else Rejected
                    raise kind(event["error"]["message"])
                if event["type"] == "SUBSCRIBED":
                    self.framework_id = event["subscribed"]["framework_id"]
                    self.stream_id = stream.headers["Mesos-Stream-Id"]
                yield event
        raise ConnectionError("the master closed the connection")

    def call(self, kind, **fields):
        self.post(kind, fields, {"Mesos-Stream-Id": self.stream_id}).close()

    def post(self, kind, fields, headers):
        body = {"type": kind, kind.lower(): fields} if fields else {"type": kind}
        if self.framework_id:
            body["framework_id"] = self.framework_id
        request = Request(self.url, json.dumps(body).encode(), self.headers | headers)
        return urlopen(request, timeout=TIMEOUT_SECONDS)


@dataclass
class Item:
    line: int
    command: str
    attempt: int = 0


class WorkQueue:
    def __init__(self, master, items, max_attempts):
        self.master = master
        self.max_attempts = max_attempts
        self.waiting = deque(items)
        self.running = {}  # By task ID.
        self.failures = 0

    def run(self):
        """Returns the number of items that failed on every attempt."""
        while self.waiting or self.running:
            try:
                self.handle_events()
            except (OSError, HTTPException, json.JSONDecodeError) as error:
                # This also covers a failed call: a new connection gets new offers, and the
                # updates that were not acknowledged.
                print(f"reconnecting: {error}", file=sys.stderr)
                time.sleep(2)
        return self.failures

    def handle_events(self):
        for event in self.master.events():
            if event["type"] == "OFFERS":
                self.on_offers(event["offers"]["offers"])
            elif event["type"] == "UPDATE":
                self.on_update(event["update"]["status"])
            elif event["type"] in ("SUBSCRIBED", "HEARTBEAT") and self.running:
                # The master responds with updates. A launch that never arrived is reported as lost.
                tasks = [{"task_id": {"value": task_id}} for task_id in self.running]
                self.master.call("RECONCILE", tasks=tasks)
            if not self.waiting and not self.running:
                self.master.call("TEARDOWN")
                return

    def on_offers(self, offers):
        for offer in offers:
            if tasks := self.fill(offer):
                launch = {"type": "LAUNCH", "launch": {"task_infos": tasks}}
                self.master.call("ACCEPT", offer_ids=[offer["id"]], operations=[launch])
            else:
                self.master.call("DECLINE", offer_ids=[offer["id"]])
        if not self.waiting:
            self.master.call("SUPPRESS")

    def fill(self, offer):
        """Returns a task for each waiting item that fits, and records it as running."""
        room = min(amount_of(offer, name) // size for name, size in TASK_SIZE.items())
        tasks = []
        while self.waiting and len(tasks) < room:
            item = self.waiting.popleft()
            item.attempt += 1
            # Each attempt has its own ID, so a late update cannot be mistaken for the next one's.
            task_id = f"line-{item.line}-attempt-{item.attempt}"
            self.running[task_id] = item
            tasks.append({
                "name": task_id,
                "task_id": {"value": task_id},
                "agent_id": offer["agent_id"],
                "command": {"value": item.command},
                "resources": [{"name": name, "type": "SCALAR", "scalar": {"value": size}}
                              for name, size in TASK_SIZE.items()],
            })
        return tasks

    def on_update(self, status):
        task_id = status["task_id"]["value"]
        if status["state"] in ENDED and task_id in self.running:
            self.on_end(self.running.pop(task_id), status["state"], status.get("message", ""))
        # Acknowledge last: until then, the master repeats the update.
        if "uuid" in status:
            ids = {key: status[key] for key in ("agent_id", "task_id", "uuid")}
            self.master.call("ACKNOWLEDGE", **ids)

    def on_end(self, item, state, message):
        attempt = f"line {item.line}, attempt {item.attempt}"
        if state == "TASK_FINISHED":
            print(f"{attempt}: succeeded", flush=True)
        elif item.attempt < self.max_attempts:
            print(f"{attempt}: will retry after {state}: {message}", file=sys.stderr)
            self.waiting.append(item)
            self.master.call("REVIVE")
        else:
            print(f"{attempt}: failed with {state}: {message}", flush=True)
            self.failures += 1


def amount_of(offer, name):
    return sum(it["scalar"]["value"] for it in offer["resources"] if it["name"] == name)


def main(args):
    attempts = args[1] if len(args) == 2 else "3"
    if len(args) not in (1, 2) or not re.fullmatch(r"[1-9]\d{0,5}", attempts):
        raise ValueError("usage: work-queue FILE [ATTEMPTS]")
    with open(args[0], encoding="utf-8") as file:
        items = [Item(n, text.rstrip("\n")) for n, text in enumerate(file, 1) if text.strip()]
    url = os.environ.get("RIMROCK_MASTER", "http://127.0.0.1:5050")
    master = Master(url, os.environ.get("RIMROCK_TOKEN"))
    return 1 if WorkQueue(master, items, int(attempts)).run() else 0


if __name__ == "__main__":
    try:
        sys.exit(main(sys.argv[1:]))
    except (Rejected, OSError, ValueError) as error:
        print(error, file=sys.stderr)
        sys.exit(2)
