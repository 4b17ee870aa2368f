"""A scheduler that evaluates each line of its input, and prints the result and its callbacks."""

import os
import sys
import threading

from mesos.interface import Scheduler
from mesos.interface import mesos_pb2 as pb
from mesos.scheduler import MesosSchedulerDriver

WORKER = os.path.join(os.path.dirname(os.path.abspath(__file__)), "worker.py")
offers, updates, on_update = [], [], []
changed = threading.Condition()
driver = agent = None


def say(*words):
    os.write(1, (" ".join(str(word) for word in words) + "\n").encode())


class Puppet(Scheduler):
    def registered(self, driver, framework_id, master):
        say("registered", framework_id.value)

    def reregistered(self, driver, master):
        say("reregistered")

    def disconnected(self, driver):
        del offers[:]
        say("disconnected")

    def resourceOffers(self, driver, new):
        with changed:
            offers.extend(new)
            changed.notify_all()
        say("offer")

    def offerRescinded(self, driver, offer_id):
        offers[:] = [it for it in offers if it.id != offer_id]
        say("rescinded")

    def statusUpdate(self, driver, status):
        updates.append(status)
        say("update", status.task_id.value, pb.TaskState.Name(status.state))
        for action in on_update:
            action()

    def frameworkMessage(self, driver, executor_id, agent_id, data):
        say("message", repr(data).lstrip("b").strip("'"))

    def executorLost(self, driver, executor_id, agent_id, status):
        say("executor lost", status)

    def error(self, driver, message):
        say("error", message)


def info(**fields):
    return pb.FrameworkInfo(user="", name="puppet", **fields)


def start(master, *arguments, **fields):
    global driver
    driver = MesosSchedulerDriver(Puppet(), info(**fields), master, *arguments)
    return driver.start()


def take_offer():
    with changed:
        while not offers:
            changed.wait()
        return offers.pop(0)


# Without a command, the task runs in worker.py.
def launch(name, command=None, offer=None):
    global agent
    offer = offer or take_offer()
    agent = offer.slave_id
    task = pb.TaskInfo(name=name, task_id=pb.TaskID(value=name), slave_id=agent)
    for resource, amount in (("cpus", 0.1), ("mem", 32)):
        task.resources.add(name=resource, type=pb.Value.SCALAR).scalar.value = amount
    if command:
        task.command.value = command
    else:
        task.executor.executor_id.value = "worker"
        base = os.environ["PYTHONUSERBASE"]
        task.executor.command.value = "PYTHONUSERBASE=%s exec %s %s" % (
            base,
            sys.executable,
            WORKER,
        )
    status = driver.launchTasks(offer.id, [task], pb.Filters(refuse_seconds=0))
    # The driver must have copied it.
    task.Clear()
    return status


def tell(data):
    return driver.sendFrameworkMessage(pb.ExecutorID(value="worker"), agent, data)


def kill(name):
    return driver.killTask(pb.TaskID(value=name))


for number, line in enumerate(iter(sys.stdin.readline, ""), 1):
    try:
        result = eval(line)
    except Exception as error:
        result = repr(error)
    say("#%d" % number, pb.Status.Name(result) if isinstance(result, int) else result)
