"""What every SUBSCRIBE must repeat: the framework's ID and settings, and its suppressed roles."""

import os
import pwd
import socket

from mesos.interface.mesos_pb2 import FrameworkInfo

from . import calls
from .wire import copy_of, pack

# Replaces a failover timeout of 0, with which the master would kill all tasks whenever a proxy
# closes the stream. It covers five missed heartbeats and several attempts to reconnect.
FAILOVER_SECONDS = 120


# libmesos also fills in the user and the host name, and takes an empty ID for none.
def complete(given):
    info = copy_of(given)
    info.user = info.user or _user()
    info.hostname = info.hostname or socket.gethostname()
    info.failover_timeout = info.failover_timeout or FAILOVER_SECONDS
    if not info.id.value:
        info.ClearField("id")
    # Raises an error in the caller's thread if a required field is missing.
    info.SerializeToString()
    return info


def _user():
    try:
        return pwd.getpwuid(os.getuid()).pw_name
    except KeyError:
        # A container may run as a user without a name.
        return os.environ.get("USER") or str(os.getuid())


class Registration(object):
    def __init__(self, framework, suppressed):
        self.framework, self._suppressed = framework, set(suppressed)

    def has(self, capability):
        return any(it.type == capability for it in self.framework.capabilities)

    def subscribe_call(self):
        body = pack({1: self.framework, 2: sorted(self._suppressed)})
        return self.encode(calls.Call("SUBSCRIBE", body))

    # Adds the framework's ID, which may have been unknown when the call was made.
    def encode(self, call):
        if call.type == "UPDATE_FRAMEWORK":
            if not call.framework.HasField("id"):
                call.framework.id.CopyFrom(self.framework.id)
            call = call._replace(body=pack({1: call.framework, 2: call.roles}))
        return calls.encode(call, self.framework.id if self.framework.HasField("id") else None)

    # Records a call that the master has accepted.
    def apply(self, call):
        if call.type == "UPDATE_FRAMEWORK":
            self.framework, self._suppressed = call.framework, set(call.roles)
        elif call.type in ("SUPPRESS", "REVIVE"):
            is_multi_role = self.has(FrameworkInfo.Capability.MULTI_ROLE)
            own = set(self.framework.roles if is_multi_role else [self.framework.role])
            named = set(call.roles or own)
            # The master ignores a call that names an unknown role, but refuses one in SUBSCRIBE.
            if named <= own:
                change = set.union if call.type == "SUPPRESS" else set.difference
                self._suppressed = change(self._suppressed, named)
