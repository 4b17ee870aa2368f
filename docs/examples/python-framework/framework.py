from rimrock import Scheduler, is_terminal, take_resources
from rimrock.messages import NewTask

scheduler = Scheduler("http://127.0.0.1:5050", {"name": "hello", "user": ""})
queue: list[NewTask] = [{"name": "hello", "task_id": "1", "command": {"value": "echo hello"}}]

for event in scheduler.subscribe():
    if event["type"] == "OFFERS":
        for offer in event["offers"]:
            fit = take_resources(offer["resources"], {"cpus": 0.1, "mem": 32})
            if fit and queue:
                scheduler.launch(offer, [{**queue.pop(), "resources": fit.taken}])
            else:
                scheduler.decline(offer)
    elif event["type"] == "UPDATE":
        print(event["status"]["state"])
        if is_terminal(event["status"]["state"]):
            scheduler.teardown()
