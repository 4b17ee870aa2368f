"""Calls of the scheduler API. Each has copied its arguments, because programs reuse messages."""

from collections import namedtuple

from mesos.interface.mesos_pb2 import TASK_STAGING, Filters, OfferID, TaskStatus

from .wire import pack

# The number of each type in mesos.v1.scheduler.Call, and that of its field.
TYPES = {
    "SUBSCRIBE": (1, 3),
    "TEARDOWN": (2, None),
    "ACCEPT": (3, 4),
    "DECLINE": (4, 5),
    "REVIVE": (5, 15),
    "KILL": (6, 6),
    "ACKNOWLEDGE": (8, 8),
    "RECONCILE": (9, 9),
    # The driver's own RECONCILE. Each stream asks anew, and a second answer would be passed on.
    "QUESTION": (9, 9),
    "MESSAGE": (10, 10),
    "REQUEST": (11, 11),
    "SUPPRESS": (12, 16),
    "UPDATE_FRAMEWORK": (17, 19),
}

# `body` is the encoded field of the type. The rest is what the driver itself needs of it: the IDs
# of the offers, the launched tasks as TASK_STAGING, Filters, the roles, and a FrameworkInfo.
Call = namedtuple("Call", "type body offers tasks filters roles framework")
Call.__new__.__defaults__ = (None, (), (), None, None, None)


def encode(call, framework_id):
    number, field = TYPES[call.type]
    return pack({1: framework_id, 2: number}) + (pack({field: call.body}) if field else b"")


def accept(offer_ids, operations, filters):
    filters = Filters.FromString((filters or Filters()).SerializeToString())
    tasks = [
        TaskStatus(task_id=task.task_id, slave_id=task.slave_id, state=TASK_STAGING)
        for operation in operations
        for group in (operation.launch.task_infos, operation.launch_group.task_group.tasks)
        for task in group
    ]
    body = pack({1: offer_ids, 2: operations, 3: filters})
    return Call("ACCEPT", body, [it.value for it in offer_ids], tasks, filters)


def decline(offers, filters):
    body = pack({1: [OfferID(value=it) for it in offers], 2: filters or Filters()})
    return Call("DECLINE", body, list(offers))


def reconcile(statuses):
    tasks = [
        {1: it.task_id, 2: it.slave_id if it.HasField("slave_id") else None} for it in statuses
    ]
    return Call("RECONCILE", pack({1: [pack(task) for task in tasks]}))
