"""A complete framework that runs one task. It uses only the standard library."""
import base64, json, os
from urllib.request import Request, urlopen

URL = "http://127.0.0.1:5050/api/v1/scheduler"
headers = {"Content-Type": "application/json", "User-Agent": "rimrock/0.1.0"}
if token := os.environ.get("RIMROCK_TOKEN"):
    headers["Authorization"] = f"Bearer {token}"
elif principal := os.environ.get("RIMROCK_PRINCIPAL"):
    pair = f"{principal}:{os.environ['RIMROCK_PASSWORD']}"
    headers["Authorization"] = f"Basic {base64.b64encode(pair.encode()).decode()}"
identity = {}

def call(kind, **fields):
    body = {"type": kind, **identity, **({kind.lower(): fields} if fields else {})}
    return urlopen(Request(URL, json.dumps(body).encode(), headers))

stream = call("SUBSCRIBE", framework_info={"user": "", "name": "python"})
headers["Mesos-Stream-Id"] = stream.headers["Mesos-Stream-Id"]
task = None
while length := stream.readline():  # RecordIO: a length, a newline, that many bytes
    event = json.loads(stream.read(int(length)))
    if event["type"] == "SUBSCRIBED":
        identity["framework_id"] = event["subscribed"]["framework_id"]
    elif event["type"] == "OFFERS" and task is None:
        offer = event["offers"]["offers"][0]
        task = {
            "name": "hello", "task_id": {"value": "hello"}, "agent_id": offer["agent_id"],
            "command": {"value": "echo hello"},
            "resources": [{"name": name, "type": "SCALAR", "scalar": {"value": value}}
                          for name, value in [("cpus", 0.1), ("mem", 32)]],
        }
        call("ACCEPT", offer_ids=[offer["id"]],
             operations=[{"type": "LAUNCH", "launch": {"task_infos": [task]}}])
    elif event["type"] == "UPDATE":
        status = event["update"]["status"]
        print(status["state"])
        if "uuid" in status:
            call("ACKNOWLEDGE", **{key: status[key] for key in ["agent_id", "task_id", "uuid"]})
        if status["state"] not in ["TASK_STARTING", "TASK_RUNNING"]:
            call("TEARDOWN")
            break
