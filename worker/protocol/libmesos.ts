/**
 * Clients that link libmesos speak Mesos' v0 protocol, which Rimrock does not serve. They ignore
 * every response, so only the operator can be told.
 */

/** Every message of that protocol has it. */
export const LIBMESOS_HEADER = "Libprocess-From";
/** 1 while the last attempt is at most `LIBMESOS_NOTICE_MS` old. */
export const LIBMESOS_METRIC = "rimrock/libmesos/seen";
/** libmesos tries again at least once a minute. */
export const LIBMESOS_NOTICE_MS = 300_000;

export const LIBMESOS_PROBLEM = "A client tried to register with libmesos' v0 protocol";
export const LIBMESOS_ADVICE =
  "Rimrock serves only the v1 HTTP API, so the client waits forever. Replace libmesos with " +
  "Rimrock's Java driver (worker/sdk/java), its Python drivers (worker/sdk/python-mesos) or its " +
  "C++ library (worker/sdk/cpp)";
