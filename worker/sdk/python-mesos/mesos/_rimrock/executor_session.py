"""Turns the agent's events into callbacks."""

# It keeps each update until the agent acknowledges it, and each task until one of its updates is
# acknowledged; a restarted agent learns both from the next SUBSCRIBE.

import collections
import os
import re
import signal
import time
import uuid

from mesos.interface import mesos_pb2 as pb

from .access import bearer, variable
from .connection import FLUSH_SECONDS, Connection
from .endpoint import Endpoint
from .failure import TEMPORARY
from .process import back_off, log, now, spawn
from .wire import copy_of, pack, to_str

# Half of the largest request that an agent accepts.
SUBSCRIBE_UPDATE_BYTES_MAX = 4 << 20
UNITS = dict(ns=1e-9, us=1e-6, ms=1e-3, secs=1, mins=60, hrs=3600, days=86400, weeks=604800)
# The fields of mesos.v1.executor.Event. SHUTDOWN has none, and is a number of the type.
SUBSCRIBED, ACKNOWLEDGED, LAUNCH, KILL, MESSAGE, ERROR, LAUNCH_GROUP = range(2, 9)
SHUTDOWN_TYPE = 7
# The number of each type in mesos.v1.executor.Call, and that of its field.
TYPES = {"SUBSCRIBE": (1, 4), "UPDATE": (2, 5), "MESSAGE": (3, 6)}
Call = collections.namedtuple("Call", "type body uuid")


def _required(name):
    if not variable(name):
        raise ValueError(name + " is not set: only an agent can start an executor")
    return variable(name)


def _seconds(name, default):
    duration = re.match(r"(\d+(?:\.\d+)?)(%s)$" % "|".join(UNITS), variable(name) or default)
    if not duration:
        raise ValueError("%s is '%s', not a duration like 5secs" % (name, variable(name)))
    return float(duration.group(1)) * UNITS[duration.group(2)]


class ExecutorSession(Connection):
    def __init__(self, driver):
        url = "http://%s/api/v1/executor" % _required("MESOS_AGENT_ENDPOINT")
        name = "MESOS_EXECUTOR_AUTHENTICATION_TOKEN"
        headers = bearer(variable(name), name) if variable(name) else {}
        back_off_max = _seconds("MESOS_SUBSCRIPTION_BACKOFF_MAX", "2secs")
        Connection.__init__(self, driver, Endpoint(url, lambda: headers), back_off_max)
        self._framework_id = pb.FrameworkID(value=_required("MESOS_FRAMEWORK_ID"))
        self._executor_id = pb.ExecutorID(value=_required("MESOS_EXECUTOR_ID"))
        # Only with checkpointing does the executor outlive a restart of the agent.
        recovery = _seconds("MESOS_RECOVERY_TIMEOUT", "15mins")
        self._recovery_seconds = recovery if variable("MESOS_CHECKPOINT") == "1" else 0
        self._grace_seconds = _seconds("MESOS_EXECUTOR_SHUTDOWN_GRACE_PERIOD", "5secs")
        self._updates, self._tasks = collections.OrderedDict(), collections.OrderedDict()
        self._disconnected_since = now()
        self._failed_attempts = 0
        self._is_shutting_down = False

    def stop(self, failover):
        if not self.wait(lambda: not self.queue and not self._updates, FLUSH_SECONDS):
            log("Stopping with %d unacknowledged status updates" % len(self._updates))

    def send_update(self, given):
        if given.state == pb.TASK_STAGING:
            self.driver.fail("Attempted to send TASK_STAGING status update")
            return
        status = copy_of(given)
        status.uuid, status.timestamp = uuid.uuid4().bytes, time.time()
        status.source = pb.TaskStatus.SOURCE_EXECUTOR
        status.executor_id.CopyFrom(self._executor_id)
        self._updates[status.uuid] = Call("UPDATE", pack({1: status}), status.uuid)
        self.enqueue(self._updates[status.uuid])

    def send_message(self, data):
        if self.subscriptions > 0 and not self.stream.is_subscribed:
            log("Dropped a framework message, because the agent is disconnected")
        else:
            self.enqueue(Call("MESSAGE", pack({2: data}), None))

    def subscribe_call(self):
        self.queue = collections.deque(call for call in self.queue if call.type != "UPDATE")
        updates, size = [], 0
        for update in self._updates.values():
            size += len(update.body)
            # A rejected SUBSCRIBE would end the executor, so the rest follow as calls, in order.
            if size <= SUBSCRIBE_UPDATE_BYTES_MAX:
                updates.append(update.body)
            else:
                self.enqueue(update)
        body = pack({1: list(self._tasks.values()), 2: updates})
        return self.encode(Call("SUBSCRIBE", body, None))

    def encode(self, call):
        number, field = TYPES[call.type]
        return pack({1: self._executor_id, 2: self._framework_id, 3: number, field: call.body})

    def delivered(self, call):
        self._failed_attempts = 0

    # Keeps the stream, because its end shuts down an executor without checkpointing. The agent
    # recognizes a repeated update by its UUID.
    def unanswered(self, call, why):
        log("Cannot send %s: %s" % (call.type, why))
        stream = self.stream
        if call.type != "UPDATE":
            self.queue.popleft()
            stream.is_in_flight = False
        self._failed_attempts += 1
        self.wait(lambda: stream.ending, back_off(self._failed_attempts, self.back_off_max))

    def rejected(self, call, why):
        message = "The agent rejected %s: %s" % (call.type, why)
        if call.type == "UPDATE":
            # Otherwise the scheduler would wait for this update forever.
            self._updates.pop(call.uuid, None)
            self.driver.fail(message)
        else:
            log(message)

    def lost(self, stream, why):
        # A message is delivered at most once, and the next SUBSCRIBE carries the updates.
        if stream.is_in_flight:
            self.queue.popleft()
        if stream.is_subscribed:
            self._disconnected_since = now()
        may_return = now() - self._disconnected_since < self._recovery_seconds
        if why.kind != TEMPORARY or not may_return or self._is_shutting_down:
            self._shut_down(why)
            self.close()
        elif stream.is_subscribed:
            self._callback("disconnected")

    def received(self, event):
        kind, body = event.first_of(range(SUBSCRIBED, LAUNCH_GROUP + 1))
        if kind == SUBSCRIBED:
            self._registered(body)
        elif kind == LAUNCH:
            task = body.message(1, pb.TaskInfo)
            self._callback("launchTask", copy_of(task))
            # The agent only needs to know which tasks arrived, and their data may be large.
            task.ClearField("data")
            self._tasks[task.task_id.value] = task
        elif kind == LAUNCH_GROUP:
            self.driver.fail("An Executor cannot run a task group: launch its tasks one by one")
        elif kind == KILL:
            self._callback("killTask", body.message(1, pb.TaskID))
        elif kind == ACKNOWLEDGED:
            self._tasks.pop(body.message(1, pb.TaskID).value, None)
            self._updates.pop(body.one(2), None)
        elif kind == MESSAGE:
            self._callback("frameworkMessage", body.one(1))
        elif kind == ERROR:
            self.driver.fail(to_str(body.one(1)))
        elif event.one(1) == SHUTDOWN_TYPE:
            self._shut_down("the agent asked for it")

    def _registered(self, body):
        self.subscribed(0)
        agent = body.message(3, pb.SlaveInfo)
        if self.subscriptions > 1:
            self._callback("reregistered", agent)
        else:
            executor, framework = (
                body.message(1, pb.ExecutorInfo),
                body.message(2, pb.FrameworkInfo),
            )
            self._callback("registered", executor, framework, agent)

    def _callback(self, name, *arguments):
        if not self._is_shutting_down:
            self.driver.callback(name, *arguments)

    def _shut_down(self, why):
        if not self._is_shutting_down:
            log("Shutting down: %s" % why)
            self._callback("shutdown")
            self._is_shutting_down = True
            spawn(_kill_after, self._grace_seconds)


# As in libmesos, the process and its children end after the grace period at the latest.
def _kill_after(seconds):
    time.sleep(seconds)
    os.killpg(0, signal.SIGKILL)
    # The first process of a container ignores its own signal.
    os._exit(1)
