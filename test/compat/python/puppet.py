"""A scheduler that a test controls: puppet.py URL FRAMEWORK [OPTIONS], both in JSON.

It prints each event as JSON, and runs each line of its input as Python, in another thread.
"""

import json
import sys
import threading

import rimrock

offers = []
# The event loop stops before its next event while a test holds this.
gate = threading.Lock()


def show(**fields):
    def plain(value):
        return value.decode() if isinstance(value, bytes) else value.code

    sys.stdout.write(json.dumps(fields, default=plain) + "\n")
    sys.stdout.flush()


def launch(task_id, **fields):
    offer = offers.pop()
    fit = rimrock.take_resources(offer["resources"], {"cpus": 0.1, "mem": 32})
    task = {"name": task_id, "task_id": task_id, "resources": fit.taken, **fields}
    return scheduler.launch(offer, [task], {"refuse_seconds": 0})


def obey():
    with open(0, closefd=False) as lines:
        for line in lines:
            try:
                exec(line, globals())  # noqa: S102
                show(type="DONE")
            except rimrock.RimrockError as error:
                show(type="DONE", code=error.code)


try:
    options = json.loads(sys.argv[3]) if sys.argv[3:] else {}
    scheduler = rimrock.Scheduler(sys.argv[1], json.loads(sys.argv[2]), **options)
    threading.Thread(target=obey, daemon=True).start()
    for event in scheduler.subscribe():
        offers += event.get("offers", [])
        show(**event)
        with gate:
            pass
except rimrock.RimrockError as error:
    sys.exit(f"{error.code}: {error}")
