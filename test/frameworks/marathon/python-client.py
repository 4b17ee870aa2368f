"""Drives the API with python3-marathon, which raises on any field or event that it does not know."""

import sys
from marathon import MarathonApp, MarathonClient, MarathonHttpError, NotFoundError
from marathon.models import MarathonGroup

client = MarathonClient(sys.argv[1], timeout=60)
events = client.event_stream()


def wait_for(event_type, **fields):
    for event in events:
        if event.event_type == event_type and fields.items() <= vars(event).items():
            return
    raise AssertionError(f"the stream ended before {event_type}")


def finish(result):
    wait_for("deployment_success", id=result["deploymentId"])


def status_of(call, *args):
    try:
        call(*args)
    except (MarathonHttpError, NotFoundError) as error:
        return error.status_code


wait_for("event_stream_attached")
assert b"pong" in client.ping()
assert client.get_info().leader == client.get_leader()["leader"]
assert "gauges" in client.get_metrics()

small = {"cmd": "exec sleep 1000", "cpus": 0.01, "mem": 32}
check = {"protocol": "COMMAND", "command": {"value": "true"}, "delaySeconds": 0}
web = MarathonApp(**small, labels={"tier": "front"}, health_checks=[check])
created = client.create_app("/shop/web", web)
wait_for("deployment_success", id=created.deployments[0].id)
assert status_of(client.create_app, "/shop/web", web) == 409

app = client.get_app("/shop/web", embed_task_stats=True, embed_readiness=True)
assert app.tasks[0].health_check_results[0].alive
assert app.task_stats.total_summary.stats.counts.healthy == 1
assert [it.service_port for it in client.list_endpoints() if it.app_id == app.id] == app.ports

# Sending the answer back with one change keeps the running task.
app.instances = 2
finish(client.update_app(app.id, app))
[listed] = client.list_apps(label="tier in (front, back)", embed_tasks=True)
assert listed.tasks_healthy == 2
assert app.tasks[0].id in [task.id for task in listed.tasks]

finish(client.kill_task(app.id, app.tasks[0].id, scale=True))
assert client.list_versions(app.id)[-1] == created.version
assert client.get_version(app.id, created.version).instances == 1
finish(client.rollback_app(app.id, created.version))

stuck = client.update_app(app.id, MarathonApp(cpus=10_000))
assert status_of(client.scale_app, app.id, 3) == 409
assert [it.app.id for it in client.list_queue(embed_last_unused_offers=True)] == [app.id]
assert stuck["deploymentId"] in [it.id for it in client.list_deployments()]
finish(client.delete_deployment(stuck["deploymentId"]))

finish(client.create_group(MarathonGroup(id="/shop/batch", apps=[MarathonApp(id="mail", **small)])))
assert client.list_groups()[0].groups[0].apps[0].id == "/shop/batch/mail"
finish(client.delete_group("/shop"))
assert status_of(client.get_app, app.id) == 404
