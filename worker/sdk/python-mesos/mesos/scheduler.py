"""Replaces the module of libmesos with one that uses the master's HTTP API."""

from ._rimrock import calls
from ._rimrock.access import MasterAccess, tls_context
from ._rimrock.calls import Call
from ._rimrock.driver import Driver, PublicDriver
from ._rimrock.endpoint import Endpoint, scheduler_url
from ._rimrock.registration import Registration, complete
from ._rimrock.scheduler_session import SchedulerSession
from ._rimrock.wire import copy_of, pack
from .interface import SchedulerDriver
from .interface.mesos_pb2 import Credential, Offer, OfferID


class MesosSchedulerDriver(PublicDriver, SchedulerDriver):
    """SchedulerDriver documents the methods. Any thread may call them.

    The master is HOST:PORT, HOST:PORT/PATH, or an http or https URL. An invalid address or setting
    makes `start` call the scheduler's `error` and return DRIVER_ABORTED.
    """

    def __init__(
        self,
        scheduler,
        framework,
        master,
        implicitAcknowledgements=True,
        credential=None,
        suppressedRoles=None,
    ):
        # Before Mesos 0.22, the credential was the fourth argument.
        if isinstance(implicitAcknowledgements, Credential):
            implicitAcknowledgements, credential = True, implicitAcknowledgements
        credential = credential and copy_of(credential)
        registration = Registration(complete(framework), suppressedRoles or [])
        self._is_implicit = bool(implicitAcknowledgements)

        def connect(driver):
            url, access = scheduler_url(master), MasterAccess(credential)
            endpoint = Endpoint(url, access.headers, tls_context())
            return SchedulerSession(driver, endpoint, registration, self._is_implicit)

        self._driver = Driver(self, scheduler, connect)

    def requestResources(self, requests):
        return self._send(Call("REQUEST", pack({1: list(requests)})))

    def launchTasks(self, offerIds, tasks, filters=None):
        offers = [offerIds] if isinstance(offerIds, OfferID) else list(offerIds)
        launch = Offer.Operation(type=Offer.Operation.LAUNCH)
        launch.launch.task_infos.extend(tasks)
        if not launch.launch.task_infos:
            return self._send(calls.decline([it.value for it in offers], filters))
        return self.acceptOffers(offers, [launch], filters)

    def acceptOffers(self, offerIds, operations, filters=None):
        return self._send(calls.accept(list(offerIds), list(operations), filters))

    def declineOffer(self, offerId, filters=None):
        return self._send(calls.decline([offerId.value], filters))

    def killTask(self, taskId):
        return self._driver.while_running(lambda session: session.kill(taskId))

    def reviveOffers(self, roles=None):
        return self._send_roles("REVIVE", roles)

    def suppressOffers(self, roles=None):
        return self._send_roles("SUPPRESS", roles)

    def acknowledgeStatusUpdate(self, status):
        # libmesos ends the process instead.
        if self._is_implicit:
            raise RuntimeError("Cannot acknowledge: implicit acknowledgements are enabled")
        return self._driver.while_running(lambda session: session.acknowledge(status))

    def sendFrameworkMessage(self, executorId, slaveId, data):
        return self._send(Call("MESSAGE", pack({1: slaveId, 2: executorId, 3: data})))

    def reconcileTasks(self, tasks):
        return self._driver.while_running(lambda session: session.reconcile(list(tasks)))

    def updateFramework(self, frameworkInfo, suppressedRoles):
        framework, roles = complete(frameworkInfo), list(suppressedRoles)
        return self._send(Call("UPDATE_FRAMEWORK", roles=roles, framework=framework))

    def _send_roles(self, kind, roles):
        if roles is None:
            return self._send(Call(kind))
        roles = list(roles)
        # As in libmesos, an empty list means no role. On the wire it would mean all.
        if not roles:
            return self._driver.while_running(lambda session: None)
        return self._send(Call(kind, pack({1: roles}), roles=roles))

    def _send(self, call):
        return self._driver.while_running(lambda session: session.send(call))
