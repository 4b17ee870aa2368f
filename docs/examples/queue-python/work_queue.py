"""Runs each line of a file as a task, and retries the tasks that fail or are lost."""

import os
import re
import sys
from collections import deque
from dataclasses import dataclass

from rimrock import RimrockError, Scheduler, is_terminal, take_resources

TASK_SIZE = {"cpus": 1, "mem": 128}
# Tasks survive a restart of their agent, and five minutes without this program.
FRAMEWORK = {"name": "work-queue", "user": "", "checkpoint": True, "failover_timeout": 300}


@dataclass
class Item:
    line: int
    command: str
    attempt: int = 0


class WorkQueue:
    def __init__(self, scheduler, items, max_attempts):
        self.scheduler = scheduler
        self.max_attempts = max_attempts
        self.waiting = deque(items)
        self.running = {}  # By task ID.
        self.failures = 0

    def run(self):
        """Returns the number of items that failed on every attempt."""
        if not self.waiting:
            return 0
        for event in self.scheduler.subscribe():
            if event["type"] == "OFFERS":
                self.on_offers(event["offers"])
            elif event["type"] == "UPDATE":
                self.on_update(event["status"])
            if not self.waiting and not self.running:
                self.scheduler.teardown()
        return self.failures

    def on_offers(self, offers):
        for offer in offers:
            if tasks := self.fill(offer):
                self.scheduler.launch(offer, tasks)
            else:
                self.scheduler.decline(offer)
        if not self.waiting:
            self.scheduler.suppress()

    def fill(self, offer):
        """Returns a task for each waiting item that fits, and records it as running."""
        tasks, rest = [], offer["resources"]
        while self.waiting and (fit := take_resources(rest, TASK_SIZE)):
            item, rest = self.waiting.popleft(), fit.rest
            item.attempt += 1
            # Each attempt has its own ID, so a late update cannot be mistaken for the next one's.
            task_id = f"line-{item.line}-attempt-{item.attempt}"
            self.running[task_id] = item
            task = {"name": task_id, "task_id": task_id, "command": {"value": item.command}}
            tasks.append({**task, "resources": fit.taken})
        return tasks

    def on_update(self, status):
        task_id = status["task_id"]["value"]
        if is_terminal(status["state"]) and task_id in self.running:
            self.on_end(self.running.pop(task_id), status["state"], status.get("message", ""))

    def on_end(self, item, state, message):
        attempt = f"line {item.line}, attempt {item.attempt}"
        if state == "TASK_FINISHED":
            print(f"{attempt}: succeeded", flush=True)
        elif item.attempt < self.max_attempts:
            print(f"{attempt}: will retry after {state}: {message}", file=sys.stderr)
            self.waiting.append(item)
            self.scheduler.revive()
        else:
            print(f"{attempt}: failed with {state}: {message}", flush=True)
            self.failures += 1


def main(args):
    attempts = args[1] if len(args) == 2 else "3"
    if len(args) not in (1, 2) or not re.fullmatch(r"[1-9]\d{0,5}", attempts):
        raise ValueError("usage: work-queue FILE [ATTEMPTS]")
    with open(args[0], encoding="utf-8") as file:
        items = [Item(n, text.rstrip("\n")) for n, text in enumerate(file, 1) if text.strip()]
    scheduler = Scheduler(os.environ.get("RIMROCK_MASTER", "http://127.0.0.1:5050"), FRAMEWORK)
    return 1 if WorkQueue(scheduler, items, int(attempts)).run() else 0


if __name__ == "__main__":
    try:
        sys.exit(main(sys.argv[1:]))
    except (RimrockError, OSError, ValueError) as error:
        print(error, file=sys.stderr)
        sys.exit(2)
