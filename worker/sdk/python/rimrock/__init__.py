"""Write schedulers and executors for Rimrock. `rimrock.messages` has the messages' types."""

from ._claims import ClaimOffers
from ._client import Client
from ._error import ErrorCode, RimrockError
from ._executor import Executor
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
    "RimrockError",
    "Scheduler",
    "is_terminal",
    "take_resources",
]
