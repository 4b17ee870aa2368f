/** Why an agent refuses a request: one table per family, with code, status and sentence. */
import { describeRecordError } from "../protocol/wire/record-io.ts";
import { failure, withStatus } from "./answer.ts";

const challenge = (realm: string) => ({ "WWW-Authenticate": `Bearer realm="${realm}"` });

/** Any request to an agent can meet these. */
export const agentErrors = {
  ...withStatus(400, {
    // Clients match on the prefix.
    CALL_INVALID: (problem: string) => `Failed to validate agent::Call: ${problem}`,
    RECORDS_MALFORMED: describeRecordError,
  }),
  TOKEN_MISSING: (path: string) => {
    const sentence = `Send 'Authorization: Bearer TOKEN' with the token in the file ${path} on this machine.`;
    return failure("TOKEN_MISSING", 401, sentence, challenge("rimrock-agent"));
  },
  ...withStatus(403, {
    HOST_UNKNOWN: (host: string) =>
      `The Host '${host}' is not this agent's: ask it by its own name or address.`,
    CROSS_SITE: () => "Pages of other sites may not ask this agent.",
  }),
  ...withStatus(404, {
    NOT_FOUND: (path: string) => `There is nothing at ${path}. The API is at /api/v1.`,
  }),
  ...withStatus(406, {
    ANSWER_NOT_STREAMED: (call: string) =>
      `The answer to ${call} is no stream. Accept application/json instead.`,
    MESSAGE_ACCEPT_UNEXPECTED: () =>
      "'Message-Accept' is for answers in application/recordio; leave it out.",
  }),
  // The rest of the body stays unread, so the connection cannot be reused.
  BODY_TOO_LARGE: (limit: number) => {
    const sentence = `The body has more than ${limit} bytes.`;
    return failure("BODY_TOO_LARGE", 413, sentence, { Connection: "close" });
  },
  ...withStatus(415, {
    MESSAGE_TYPE_UNEXPECTED: () =>
      "'Message-Content-Type' is for bodies of application/recordio; leave it out.",
    RECORDS_UNEXPECTED: (call: string) =>
      `A body of application/recordio is for ATTACH_CONTAINER_INPUT alone, not for ${call}. ` +
      "Send application/json or application/x-protobuf.",
    RECORDS_EXPECTED: () =>
      "ATTACH_CONTAINER_INPUT is a stream: send it as application/recordio, with the " +
      "'Message-Content-Type' of its records.",
  }),
  ...withStatus(500, {
    FAILED: () => "The request met a bug in the agent. It is in its log. Please report it.",
  }),
  ...withStatus(501, { NOT_SERVED: (what: string) => `This agent does not serve ${what} yet.` }),
  ...withStatus(503, {
    RECOVERING: () => "The agent is looking for the tasks of its last process. Try again.",
  }),
};

type Path = { path: string };

export const fileErrors = {
  ...withStatus(400, {
    NOT_A_FILE: ({ path }: Path) =>
      `'${path}' is not a regular file; LIST_FILES shows what is there`,
    NOT_A_DIRECTORY: ({ path }: Path) => `'${path}' is not a directory; read it with READ_FILE`,
    // Mesos' sentence, which clients display unchanged.
    DIRECTORY_DOWNLOAD: () => "Cannot download a directory.\n",
  }),
  ...withStatus(404, {
    NOT_FOUND: ({ path }: Path) =>
      `No such file in a sandbox of this agent: '${path}'; ` +
      "paths begin with /frameworks/<framework>/executors/<executor>/runs/latest",
  }),
  FAILED: ({ path, errno }: Path & { errno: string }) =>
    failure("FAILED", errno === "EACCES" ? 403 : 500, `Cannot read '${path}': ${errno}`),
};

/** A container's id after those of its parents, outermost first. */
type Container = { chain: readonly string[] };

const named = ({ chain }: Container): string => `Container ${chain.join(".")}`;

/** The statuses are Mesos' (semantics.md#agent-calls, semantics.md#process-io). */
export const containerErrors = {
  ...withStatus(400, {
    PARENT_NOT_FOUND: (error: Container) =>
      `${named(error)}, to launch in, cannot be found on this agent. GET_CONTAINERS lists some.`,
    PARENT_NOT_RUNNING: (error: Container) =>
      `${named(error)}, to launch in, does not run. Launch in one that does.`,
    RESOURCES_MISSING: (error: Container) =>
      `${named(error)} has no parent, so it needs 'resources' of its own. Say how much.`,
    SIGNAL_UNKNOWN: ({ signal }: { signal: number }) =>
      `There is no signal ${signal}; give the number of one, such as 15 for SIGTERM.`,
    NO_TERMINAL: (error: Container) =>
      `${named(error)} has no terminal to give a size to; launch it with 'tty_info'.`,
  }),
  ...withStatus(404, {
    CONTAINER_NOT_FOUND: (error: Container) =>
      `${named(error)} cannot be found on this agent. GET_CONTAINERS lists those there are.`,
    CONTAINER_NOT_RUNNING: (error: Container) =>
      `${named(error)} does not run any more, or not yet. WAIT_CONTAINER tells how it ended.`,
  }),
  ...withStatus(409, {
    INPUT_TAKEN: (error: Container) =>
      `${named(error)} has a client attached to its input already. Wait until that one leaves.`,
  }),
  ...withStatus(500, {
    CONTAINER_STILL_RUNS: (error: Container) =>
      `${named(error)} still runs. Kill it, wait for its end, then remove it.`,
    CONTAINER_OF_TASK: (error: Container) =>
      `${named(error)} is a task's or an executor's; the agent removes it with that.`,
    NO_INPUT: (error: Container) =>
      `${named(error)} reads no input: it was launched without 'tty_info', and not by ` +
      "LAUNCH_NESTED_CONTAINER_SESSION.",
    // The container writes to its sandbox only. Clients compare this with Mesos' whole sentence.
    NO_OUTPUT: (_: Container) => "I/O switchboard server was disabled for this container",
    INPUT_BROKEN: (error: Container & { errno: string }) =>
      `${named(error)} takes no more input (${error.errno}): its command has closed it.`,
  }),
  ...withStatus(503, {
    TOO_MANY_CONTAINERS: ({ limit }: { limit: number }) =>
      `This agent runs at most ${limit} containers for clients at a time. ` +
      "Kill one, or wait for its end.",
  }),
  LAUNCH_FAILED: ({ why, fault }: { why: string; fault: "CLIENT" | "AGENT" }) => {
    const status = fault === "CLIENT" ? 400 : 500;
    return failure("LAUNCH_FAILED", status, `The container was not launched: ${why}.`);
  },
};

/** Mistakes in an executor's call. `invalidCall` completes their sentences. */
export const malformed = withStatus(400, {
  UUID_MALFORMED: (bytes: number) => `'update.status.uuid' has ${bytes} bytes; it must have 16`,
  WRONG_EXECUTOR: (id: string) =>
    `'update.status.executor_id' names '${id}', the call another executor`,
  WRONG_SOURCE: (source?: string) =>
    `'update.status.source' is ${source ?? "missing"}; it must be SOURCE_EXECUTOR`,
  WRONG_STATE: (state: string) => `${state} is not for executors to say; begin with TASK_STARTING`,
  DATA_TOO_LONG: (limit: number) => `'data' has more than ${limit} bytes`,
  CHECK_STATUS_MALFORMED: (type?: string) =>
    `'update.status.check_status' of type ${type ?? "(none)"} lacks the result of it`,
});

/** The statuses are Mesos' (semantics.md#executor-api). */
export const executorErrors = {
  ...withStatus(400, {
    FRAMEWORK_UNKNOWN: (id: string) => `Framework '${id}' runs nothing on this agent.`,
    EXECUTOR_UNKNOWN: (id: string) => `Executor '${id}' does not run on this agent.`,
    WRONG_TASK: ({ taskId, executorId }: { taskId: string; executorId: string }) =>
      `Task '${taskId}' was not given to executor '${executorId}'.`,
    UUID_TAKEN: (taskId: string) =>
      `The uuid of this update of task '${taskId}' is another task's; make a new one.`,
  }),
  ...withStatus(
    401,
    {
      TOKEN_MISSING: () =>
        "Send 'Authorization: Bearer TOKEN' with MESOS_EXECUTOR_AUTHENTICATION_TOKEN from the " +
        "executor's environment; for a library that knows of no tokens the agent has the option " +
        "--executors-without-token.",
      TOKEN_INVALID: () =>
        "The token is none of this agent's; the executor's own is in its environment, as " +
        "MESOS_EXECUTOR_AUTHENTICATION_TOKEN.",
    },
    challenge("mesos-agent-executor"),
  ),
  ...withStatus(403, {
    NOT_SUBSCRIBED: (id: string) => `Executor '${id}' is not subscribed; send SUBSCRIBE first.`,
    WRONG_TOKEN: (id: string) => `The token is not that of executor '${id}'.`,
  }),
  ...withStatus(501, { TYPE_UNKNOWN: () => "This agent does not know that type of call." }),
  ...withStatus(503, {
    TOO_MANY_UPDATES: (taskId: string, limit: number) =>
      `Task '${taskId}' has ${limit} updates that wait for its framework. Try again.`,
  }),
};

export const upgradeErrors = {
  ...withStatus(400, { UPGRADE_INVALID: (problem: string) => `Invalid upgrade: ${problem}.` }),
  ...withStatus(409, {
    UPGRADE_REFUSED: (why: string) => `This agent does not upgrade itself: ${why}.`,
    UPGRADE_RUNNING: (sha256: string) =>
      `This agent is already upgrading to ${sha256}. Wait until that has ended.`,
  }),
  ...withStatus(501, {
    UPGRADE_UNKNOWN: () =>
      "This agent is too old to upgrade itself. Run the installer on its machine once more.",
  }),
};

const UNCHANGED = "The volume is unchanged.";

export const volumeErrors = {
  ...withStatus(404, {
    VOLUME_MISSING: (id: string) => `The agent has no volume '${id}'. See: rimrock volume list`,
  }),
  ...withStatus(409, {
    VOLUME_IN_USE: () => `A task is using the volume. Stop its service first. ${UNCHANGED}`,
    UPLOAD_UNKNOWN: (offset: number) =>
      `The upload cannot continue at byte ${offset}: it has expired, or another has begun. ${UNCHANGED}`,
  }),
  ...withStatus(422, {
    ARCHIVE_REFUSED: (why: string) => `The archive is refused: ${why}. ${UNCHANGED}`,
  }),
  ...withStatus(500, { VOLUME_FAILED: (why: string) => `The agent failed: ${why}.` }),
  ...withStatus(501, {
    VOLUME_CALL_UNKNOWN: (agent: string) =>
      `Agent ${agent} is too old to transfer volumes. Run: rimrock agent upgrade ${agent}`,
  }),
};
