"""Submit work with `Client`, or write schedulers and executors for Rimrock.

`rimrock.messages` has the types of their messages.
"""

from ._claims import ClaimOffers
from ._client import Client, RunOptions
from ._client_run import Run, RunFailedError
from ._error import ErrorCode, RimrockError
from ._executor import Executor
from ._pool import PoolExecutor
from ._reconciliation import is_terminal
from ._resources import Fit, take_resources
from ._scheduler import Scheduler
from ._sender import PendingCall

__all__ = [
    "ClaimOffers",
    "Client",
    "ErrorCode",
    "Executor",
    "Fit",
    "PendingCall",
    "PoolExecutor",
    "RimrockError",
    "Run",
    "RunFailedError",
    "RunOptions",
    "Scheduler",
    "is_terminal",
    "take_resources",
]
