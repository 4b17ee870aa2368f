/**
 * Clients that link libmesos speak Mesos' v0 protocol, which Rimrock does not serve. They ignore
 * every response, so only the operator can be told.
 */

/** Every message of that protocol has it. */
export const LIBMESOS_HEADER = "Libprocess-From";
/** 1 while the last reported attempt is at most `LIBMESOS_NOTICE_MS` old. */
export const LIBMESOS_METRIC = "rimrock/libmesos/seen";
/** Anyone can send such a message, and each report wakes the master, so reports are rare. */
export const LIBMESOS_REPORT_MS = 600_000;
/** Lasts until the next report, since libmesos tries again at least once a minute. */
export const LIBMESOS_NOTICE_MS = 900_000;

export const LIBMESOS_ADVICE =
  "Rimrock serves only the v1 HTTP API, so the client waits forever. Replace libmesos with " +
  "Rimrock's Java driver (worker/sdk/java), its Python drivers (worker/sdk/python-mesos) or its " +
  "C++ library (worker/sdk/cpp)";
