"""Turns the master's events into callbacks, and decides about calls when the stream is lost."""

import itertools
import re
import struct
import time

from mesos.interface import mesos_pb2 as pb

from . import calls
from .connection import FLUSH_SECONDS, Connection
from .failure import REJECTED, TEMPORARY, Failure
from .process import back_off, log, spawn
from .tasks import Tasks
from .wire import copy_of, pack, to_bytes, to_str

BACK_OFF_SECONDS_MAX = 10
ATTEMPTS_MAX = 10
# libmesos drops every call while it is disconnected. Streams break more often behind proxies, so
# only these are dropped. The others are safe to repeat, and wait for the next stream.
DROPPED_WITH_STREAM = ("ACCEPT", "DECLINE", "MESSAGE")
# The fields of mesos.v1.scheduler.Event. The other events have no callback.
SUBSCRIBED, OFFERS, RESCIND, UPDATE, MESSAGE, FAILURE, ERROR = range(2, 9)


class SchedulerSession(Connection):
    def __init__(self, driver, endpoint, registration, implicit_acknowledgements):
        Connection.__init__(self, driver, endpoint, BACK_OFF_SECONDS_MAX)
        self._registration, self._acknowledges = registration, implicit_acknowledgements
        self.subscribe_call, self.encode = registration.subscribe_call, registration.encode
        self._tasks = Tasks()
        # The IDs of the offers that are neither used, declined nor rescinded.
        self._offers = set()
        # How many streams in a row have ended because a call failed.
        self._failed_attempts = 0
        self._is_aborted = False

    # libmesos deactivates the framework, for which the HTTP API has no call. Refusing all offers
    # has the same effect, and keeps the stream for a later `stop`.
    def abort(self):
        self._is_aborted = True
        if not self.stream.is_subscribed:
            self.close()
        self.enqueue(calls.Call("SUPPRESS"))
        self._decline_all()

    def stop(self, failover):
        if self.subscriptions == 0:
            return
        if failover:
            # It must not subscribe again: it could displace its successor.
            self._is_aborted = True
        else:
            self.enqueue(calls.Call("TEARDOWN"))

        def is_done():
            return not self.queue or (failover and not self.stream.is_subscribed)

        if not self.wait(is_done, FLUSH_SECONDS):
            log("Stopping with %d calls not sent to the master" % len(self.queue))

    def send(self, call):
        self._offers.difference_update(call.offers)
        for status in call.tasks:
            self._tasks.launching(status)
        if self.stream.is_subscribed:
            self.enqueue(call)
        elif call.type in DROPPED_WITH_STREAM:
            self._drop(call)
        else:
            # Frameworks repeat calls on a timer, so a long outage would fill the queue.
            if call in self.queue:
                self.queue.remove(call)
            self.enqueue(call)

    def acknowledge(self, status):
        # Updates that the master or the driver made up need no acknowledgement.
        if status.uuid and status.HasField("slave_id"):
            body = pack({1: status.slave_id, 2: status.task_id, 3: status.uuid})
            self.send(calls.Call("ACKNOWLEDGE", body))

    def kill(self, task_id):
        self._tasks.killing(task_id.value)
        self.send(calls.Call("KILL", pack({1: task_id})))

    def reconcile(self, statuses):
        self.send(calls.reconcile(statuses))
        for status in statuses:
            self._tasks.asked_by_framework(status.task_id.value)

    # These are most of a busy framework's calls, and each request takes a round trip.
    def is_batchable(self, call):
        return call.type in ("ACKNOWLEDGE", "DECLINE")

    # Gives up on a call that fails on one stream after another: it blocks all later calls.
    def unanswered(self, call, why):
        self._failed_attempts += call.type not in DROPPED_WITH_STREAM
        if self._failed_attempts >= ATTEMPTS_MAX:
            self.stream.is_in_flight = False
            self.rejected(self.queue.popleft(), why)
        Connection.unanswered(self, call, why)

    def delivered(self, call):
        self._failed_attempts = 0
        self._registration.apply(call)
        if call.type == "TEARDOWN":
            self.close()

    def rejected(self, call, why):
        self._failed_attempts = 0
        log("The master rejected %s: %s" % (call.type, why))
        self._report(call, pb.TASK_ERROR, pb.TaskStatus.REASON_TASK_INVALID, str(why))
        if call.type == "UPDATE_FRAMEWORK":
            self.driver.fail(str(why))
        elif call.type == "ACCEPT":
            # The framework has given up these offers, but the master still holds them for it.
            self.enqueue(calls.decline(call.offers, call.filters))

    def lost(self, stream, why):
        if stream.is_subscribed and why.kind == TEMPORARY:
            self.driver.callback("disconnected")
        for index in range(len(self.queue)):
            call = self.queue.popleft()
            if call.type == "QUESTION":
                continue
            if call.type not in DROPPED_WITH_STREAM:
                self.queue.append(call)
            # The tasks of a launch in flight may be running. Reconciliation finds out.
            elif index > 0 or not stream.is_in_flight:
                self._drop(call)
        if why.kind != TEMPORARY:
            self.driver.fail(str(why))
        if why.kind != TEMPORARY or self._is_aborted:
            self.close()

    def _drop(self, call):
        if call.type == "MESSAGE":
            log("Dropped a framework message, because the master is disconnected")
        knows_dropped = self._registration.has(pb.FrameworkInfo.Capability.PARTITION_AWARE)
        state = pb.TASK_DROPPED if knows_dropped else pb.TASK_LOST
        self._report(call, state, pb.TaskStatus.REASON_MASTER_DISCONNECTED, "Master disconnected")

    # Reports the end of the tasks that a call did not launch.
    def _report(self, call, state, reason, message):
        message = to_bytes(message).decode("utf-8", "replace")
        for status in map(copy_of, call.tasks):
            status.state, status.reason, status.message = state, reason, message
            status.source, status.timestamp = pb.TaskStatus.SOURCE_MASTER, time.time()
            self._update(status)

    def received(self, event):
        kind, body = event.first_of(range(SUBSCRIBED, ERROR + 1))
        if kind == SUBSCRIBED:
            self._registered(body)
        elif kind == OFFERS:
            self._offered([pb.Offer.FromString(data) for data in body.get(1, [])])
        elif kind == RESCIND:
            self._rescind(body.message(1, pb.OfferID).value)
        elif kind == UPDATE:
            self._update(body.message(1, pb.TaskStatus))
        elif kind == MESSAGE:
            executor, agent = body.message(2, pb.ExecutorID), body.message(1, pb.SlaveID)
            self.driver.callback("frameworkMessage", executor, agent, body.one(3))
        elif kind == FAILURE and 2 in body:
            executor, agent = body.message(2, pb.ExecutorID), body.message(1, pb.SlaveID)
            (status,) = struct.unpack("q", struct.pack("Q", body.one(3, 0)))
            self.driver.callback("executorLost", executor, agent, status)
        elif kind == FAILURE:
            self.driver.callback("slaveLost", body.message(1, pb.SlaveID))
        elif kind == ERROR:
            text = to_str(body.one(1))
            # Other errors on an established stream, such as a full buffer, end only that stream.
            is_over = re.search("failed over|has been removed|torn down", text.lower())
            raise Failure(REJECTED if is_over or not self.stream.is_subscribed else TEMPORARY, text)

    def _registered(self, body):
        framework_id, master = body.message(1, pb.FrameworkID), body.message(3, pb.MasterInfo)
        self._registration.framework.id.CopyFrom(framework_id)
        self.subscribed(struct.unpack("<d", body.one(2, b"\0" * 8))[0])
        if self.subscriptions == 1:
            self.driver.callback("registered", framework_id, master)
            return
        self.driver.callback("reregistered", master)
        # The offers of the previous stream are void, and frameworks that keep offers must hear it.
        for offer in sorted(self._offers):
            self._rescind(offer)
        self._tasks.doubt_all()
        if self._ask():
            spawn(self._keep_asking, self.stream)

    def _ask(self):
        questions = self._tasks.questions()
        self.queue.extend(questions)
        self.lock.notify_all()
        return bool(questions)

    # The master does not respond for tasks on agents that have yet to reconnect to it.
    def _keep_asking(self, stream):
        with self.lock:
            for attempt in itertools.count(6):
                if self.wait(lambda: stream.ending, back_off(attempt, 60)) or not self._ask():
                    return

    def _offered(self, offers):
        self._offers.update(offer.id.value for offer in offers)
        if self._is_aborted:
            self._decline_all()
        elif offers:
            self.driver.callback("resourceOffers", offers)

    def _rescind(self, offer):
        self._offers.discard(offer)
        self.driver.callback("offerRescinded", pb.OfferID(value=offer))

    def _decline_all(self):
        if self._offers:
            self.send(calls.decline(self._offers, pb.Filters(refuse_seconds=0)))

    def _update(self, status):
        if not self._tasks.updated(status):
            return
        # The callback may change its message.
        self.driver.callback("statusUpdate", copy_of(status))
        if self._acknowledges:
            # If the callback aborts or stops the driver, the update is not acknowledged.
            self.driver.later(lambda: self.driver.while_running(lambda _: self.acknowledge(status)))
