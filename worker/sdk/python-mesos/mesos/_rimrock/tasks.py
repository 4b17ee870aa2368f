"""The tasks that the framework believes to be alive."""

# After a reconnection the driver asks the master about them, which libmesos leaves to the
# framework. Many never ask, and would wait forever for a task whose launch or loss fell in the gap.

from mesos.interface import mesos_pb2 as pb

from . import calls
from .wire import copy_of

ALIVE = (pb.TASK_STAGING, pb.TASK_STARTING, pb.TASK_RUNNING, pb.TASK_KILLING, pb.TASK_UNREACHABLE)
# An agent reports these, and repeats the update until it is acknowledged.
EXITED = (pb.TASK_FINISHED, pb.TASK_FAILED, pb.TASK_KILLED)


class Tasks(object):
    def __init__(self):
        self._alive = {}
        # Those of the asked tasks that the framework has asked about too.
        self._wanted = set()
        self.doubt_all()

    # Starts asking about every task.
    def doubt_all(self):
        # The tasks that the driver has asked about on this stream, and those without a response.
        self._doubted, self._asked = set(self._alive), set(self._alive)
        self._wanted &= self._asked
        # New tasks with the ID of a doubted one, until their first update.
        self._reused = set()
        # Terminal states reported by reconciliation. A repeated RECONCILE repeats them.
        self._lost = {}

    def launching(self, status):
        task = status.task_id.value
        if task not in self._alive and task in self._doubted:
            self._asked.discard(task)
            self._reused.add(task)
        self._alive.setdefault(task, status)

    # The master may respond only once to both questions, so that response must be passed on.
    def asked_by_framework(self, task):
        self._lost.pop(task, None)
        if task in self._alive or task in self._asked:
            self._wanted.add(task)

    # The master responds to the kill of an unknown task as it does to RECONCILE.
    def killing(self, task):
        self._lost.pop(task, None)

    # Records an update, and returns whether the framework needs it.
    def updated(self, status):
        task = status.task_id.value
        before = self._alive.get(task)
        is_response = status.reason == pb.TaskStatus.REASON_RECONCILIATION and not status.uuid
        if is_response and self._lost.get(task) == status.state:
            return False
        self._lost.pop(task, None)
        if not is_response:
            self._reused.discard(task)
        elif task in self._wanted:
            self._wanted.remove(task)
            self._asked.discard(task)
        elif task in self._reused and status.state not in ALIVE:
            # The question was sent before the launch, so this is about the earlier task.
            return False
        elif task in self._asked:
            # The framework knows how the task ended, or will get the real update with its data.
            if before is None or status.state in EXITED:
                return False
            self._asked.remove(task)
            if before.state == status.state:
                return False
            if status.state not in ALIVE:
                self._lost[task] = status.state
        self._alive.pop(task, None)
        if status.state in ALIVE:
            self._alive[task] = copy_of(status)
            self._alive[task].ClearField("data")
        return True

    # The calls that ask about the tasks without a response.
    def questions(self):
        tasks = [self._alive[task] for task in self._asked if task in self._alive]
        parts = [tasks[at : at + 1000] for at in range(0, len(tasks), 1000)]
        return [calls.reconcile(part)._replace(type="QUESTION") for part in parts]
