"""The contract suite's framework in Python: framework.py MASTER_URL COUNT FILE."""

import itertools
import os
import shlex
import sys
from collections import deque

from rimrock import Scheduler, is_terminal, take_resources

RELAUNCHED = ("TASK_LOST", "TASK_DROPPED", "TASK_UNKNOWN", "TASK_GONE")

master, count, file = sys.argv[1], int(sys.argv[2]), shlex.quote(sys.argv[3])
role = os.environ.get("ROLE", "*")
info = {"name": "contract", "user": "", "role": role, "checkpoint": True, "failover_timeout": 300}
scheduler = Scheduler(master, info)
waiting = deque(range(count))
running = set()
serials = itertools.count()


def fill(offer):
    tasks, rest = [], offer["resources"]
    while waiting and (fit := take_resources(rest, {"cpus": 0.01, "mem": 8})):
        number, rest = waiting.popleft(), fit.rest
        task_id = f"{number}-{next(serials)}"
        running.add(task_id)
        command = {"value": f"echo {number} >> {file}"}
        tasks.append(
            {"name": task_id, "task_id": task_id, "command": command, "resources": fit.taken}
        )
    return tasks


def on_update(task_id, state):
    number = int(task_id.partition("-")[0])
    if state == "TASK_FINISHED":
        print(f"finished {number}", flush=True)
    elif state in RELAUNCHED:
        if task_id in running:
            waiting.append(number)
            scheduler.revive()
    elif is_terminal(state):
        sys.exit(f"task {task_id} ended with {state}")
    else:
        return
    running.discard(task_id)


for event in scheduler.subscribe():
    if event["type"] == "OFFERS":
        for offer in event["offers"]:
            if tasks := fill(offer):
                scheduler.launch(offer, tasks, {"refuse_seconds": 0})
            else:
                scheduler.decline(offer, {"refuse_seconds": 0})
    elif event["type"] == "UPDATE":
        on_update(event["status"]["task_id"]["value"], event["status"]["state"])
    if not waiting and not running:
        scheduler.teardown()
