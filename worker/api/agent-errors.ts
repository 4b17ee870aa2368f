/** Why an agent refuses a request: one table per family, with code, status and sentence. */
import { agentLabel, shortId } from "../protocol/ids.ts";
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
      `The Host header '${host}' does not match this agent. Use the agent's own hostname or ` +
      "IP address.",
    CROSS_SITE: () => "Cross-site request denied: web pages on other sites cannot call this agent.",
  }),
  ...withStatus(404, {
    NOT_FOUND: (path: string) => `There is nothing at ${path}. The API is at /api/v1.`,
  }),
  ...withStatus(406, {
    ANSWER_NOT_STREAMED: (call: string) =>
      `The response to ${call} is not a stream. Send 'Accept: application/json' instead.`,
    MESSAGE_ACCEPT_UNEXPECTED: () =>
      "The 'Message-Accept' header applies only to application/recordio responses. Remove it.",
  }),
  // The rest of the body stays unread, so the connection cannot be reused.
  BODY_TOO_LARGE: (limit: number) => {
    const sentence = `The request body is larger than the limit of ${limit} bytes.`;
    return failure("BODY_TOO_LARGE", 413, sentence, { Connection: "close" });
  },
  ...withStatus(415, {
    MESSAGE_TYPE_UNEXPECTED: () =>
      "The 'Message-Content-Type' header applies only to application/recordio requests. " +
      "Remove it.",
    RECORDS_UNEXPECTED: (call: string) =>
      `Only ATTACH_CONTAINER_INPUT accepts an application/recordio body. For ${call}, send ` +
      "application/json or application/x-protobuf.",
    RECORDS_EXPECTED: () =>
      "ATTACH_CONTAINER_INPUT is a stream: send it as application/recordio, with the " +
      "'Message-Content-Type' of its records.",
  }),
  ...withStatus(500, {
    FAILED: () =>
      "Internal error in the agent. See the agent's log for details, and please report this bug.",
  }),
  ...withStatus(501, { NOT_SERVED: (what: string) => `This agent does not support ${what} yet.` }),
  ...withStatus(503, {
    RECOVERING: () => "The agent has just restarted and is still recovering its tasks. Try again.",
  }),
};

type Path = { path: string };

export const fileErrors = {
  ...withStatus(400, {
    NOT_A_FILE: ({ path }: Path) =>
      `'${path}' is not a regular file; use LIST_FILES to list a directory`,
    NOT_A_DIRECTORY: ({ path }: Path) => `'${path}' is not a directory; read it with READ_FILE`,
    // Mesos' sentence, which clients display unchanged.
    DIRECTORY_DOWNLOAD: () => "Cannot download a directory.\n",
  }),
  ...withStatus(403, {
    CONFIDENTIAL: () =>
      "This service is confidential, so viewers can read only stdout and stderr in its sandbox",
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

/** The statuses are Mesos' (agent/api/calls.ts, agent/api/attach-input.ts). */
export const containerErrors = {
  ...withStatus(400, {
    PARENT_NOT_FOUND: (error: Container) =>
      `Parent not found: ${named(error)} does not exist on this agent. Use GET_CONTAINERS to ` +
      "list the containers.",
    PARENT_NOT_RUNNING: (error: Container) =>
      `${named(error)} is not running, so a nested container cannot start in it. Choose a ` +
      "running parent.",
    RESOURCES_MISSING: (error: Container) =>
      `${named(error)} has no parent container, so the request must set 'resources'.`,
    SIGNAL_UNKNOWN: ({ signal }: { signal: number }) =>
      `${signal} is not a valid signal number. Use a number such as 15 (SIGTERM).`,
    NO_TERMINAL: (error: Container) =>
      `${named(error)} has no terminal to resize. Launch it with 'tty_info'.`,
  }),
  ...withStatus(404, {
    CONTAINER_NOT_FOUND: (error: Container) =>
      `${named(error)} cannot be found on this agent. Use GET_CONTAINERS to list the containers.`,
    CONTAINER_NOT_RUNNING: (error: Container) =>
      `${named(error)} is not running: it has exited or has not started yet. Use ` +
      "WAIT_CONTAINER to get its exit status.",
  }),
  ...withStatus(409, {
    INPUT_TAKEN: (error: Container) =>
      `${named(error)} already has a client attached to its input. Wait until that client ` +
      "detaches.",
  }),
  ...withStatus(500, {
    CONTAINER_STILL_RUNS: (error: Container) =>
      `${named(error)} is still running. Kill it and wait for it to exit before you remove it.`,
    CONTAINER_OF_TASK: (error: Container) =>
      `${named(error)} belongs to a task or an executor. The agent removes it together with ` +
      "its owner.",
    NO_INPUT: (error: Container) =>
      `${named(error)} does not accept input. Launch it with 'tty_info', or with ` +
      "LAUNCH_NESTED_CONTAINER_SESSION.",
    // The container writes to its sandbox only. Clients compare this with Mesos' whole sentence.
    NO_OUTPUT: (_: Container) => "I/O switchboard server was disabled for this container",
    INPUT_BROKEN: (error: Container & { errno: string }) =>
      `${named(error)} no longer accepts input (${error.errno}): its process closed stdin.`,
  }),
  ...withStatus(503, {
    TOO_MANY_CONTAINERS: ({ limit }: { limit: number }) =>
      `This agent has reached its limit of ${limit} containers launched through its API, ` +
      "such as exec sessions. Kill one, or wait for one to exit.",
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
    `'update.status.executor_id' is '${id}', which differs from the call's 'executor_id'`,
  WRONG_SOURCE: (source?: string) =>
    `'update.status.source' is ${source ?? "missing"}; it must be SOURCE_EXECUTOR`,
  WRONG_STATE: (state: string) => `an executor cannot report ${state}; report TASK_STARTING first`,
  DATA_TOO_LONG: (limit: number) => `'data' has more than ${limit} bytes`,
  CHECK_STATUS_MALFORMED: (type?: string) =>
    `'update.status.check_status' has the type ${type ?? "(none)"}, but no result of that type`,
});

/** The statuses are Mesos' (agent/api/executor-request.ts). */
export const executorErrors = {
  ...withStatus(400, {
    FRAMEWORK_UNKNOWN: (id: string) => `Framework '${id}' has no tasks or executors on this agent.`,
    EXECUTOR_UNKNOWN: (id: string) => `Executor '${id}' is not running on this agent.`,
    WRONG_TASK: ({ taskId, executorId }: { taskId: string; executorId: string }) =>
      `Task '${taskId}' does not belong to executor '${executorId}'.`,
    UUID_TAKEN: (taskId: string) =>
      `The UUID of this status update for task '${taskId}' is already used by another task's ` +
      "update. Generate a new UUID.",
  }),
  ...withStatus(
    401,
    {
      TOKEN_MISSING: () =>
        "Send 'Authorization: Bearer TOKEN' with the value of " +
        "MESOS_EXECUTOR_AUTHENTICATION_TOKEN from the executor's environment. If the " +
        "executor's library does not support tokens, start the agent with " +
        "--executors-without-token.",
      TOKEN_INVALID: () =>
        "This agent did not issue the token. Use the value of " +
        "MESOS_EXECUTOR_AUTHENTICATION_TOKEN from the executor's environment.",
    },
    challenge("mesos-agent-executor"),
  ),
  ...withStatus(403, {
    NOT_SUBSCRIBED: (id: string) => `Executor '${id}' is not subscribed; send SUBSCRIBE first.`,
    NO_LIVE_TASK: (id: string) => `Executor '${id}' has no live task, so it has no role to use.`,
    WRONG_TOKEN: (id: string) => `The token does not belong to executor '${id}'.`,
  }),
  ...withStatus(501, {
    TYPE_UNKNOWN: () => "This agent does not support the 'type' of the executor's call.",
  }),
  ...withStatus(503, {
    TOO_MANY_UPDATES: (taskId: string, limit: number) =>
      `Task '${taskId}' has reached the limit of ${limit} status updates that its framework ` +
      "has not acknowledged. Try again later.",
    TRANSFER_FAILED: (why: string) =>
      `The agent could not pass the transfer to the control plane (${why}). Try again.`,
  }),
};

export const upgradeErrors = {
  ...withStatus(400, { UPGRADE_INVALID: (problem: string) => `Invalid upgrade: ${problem}.` }),
  ...withStatus(409, {
    UPGRADE_REFUSED: (why: string) => `This agent cannot upgrade itself: ${why}.`,
    UPGRADE_RUNNING: (sha256: string) =>
      `This agent is already upgrading to ${sha256}. Wait for that upgrade to finish.`,
  }),
  ...withStatus(501, {
    UPGRADE_UNKNOWN: () =>
      "This agent is too old to upgrade itself. Run the install script on its machine again.",
  }),
};

/** `ports`: the task's TCP ports as a list for people, which may be empty. */
const portHint = (ports: string): string =>
  ports === "" ? "It declares no TCP ports." : `Its TCP ports: ${ports}.`;

export const forwardErrors = {
  ...withStatus(400, {
    FORWARD_INVALID: (problem: string) => `Invalid port forward request: ${problem}.`,
    PORT_NEEDED: (ports: string) => `Specify which port of the task to forward. ${portHint(ports)}`,
    PORT_UNKNOWN: (name: string, ports: string) =>
      `The task has no port named '${name}'. ${portHint(ports)}`,
    PORT_NOT_ALLOCATED: (port: string, ports: string) =>
      `Port ${port} is not allocated to the task, and other ports of its machine cannot be ` +
      `forwarded. ${portHint(ports)}`,
    PORT_IS_UDP: (port: string) => `Port ${port} is a UDP port. Only TCP ports can be forwarded.`,
  }),
  ...withStatus(404, {
    TASK_NOT_RUNNING: (id: string) => `Task '${id}' is not running on this agent.`,
    FORWARD_UNKNOWN: () =>
      "The port forward has ended: the agent restarted, or the client was disconnected for too long.",
  }),
  ...withStatus(501, {
    FORWARD_UNSUPPORTED: (id: string) =>
      `Agent ${shortId(id)} is too old to forward ports. Run: rimrock agent upgrade ${shortId(id)}`,
  }),
  ...withStatus(503, {
    TOO_MANY_FORWARDS: (limit: number) =>
      `This agent has reached its limit of ${limit} port forwards. Stop one, or try again later.`,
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
      `Cannot resume the upload at byte ${offset}: it has expired, or another upload has ` +
      `started. ${UNCHANGED}`,
  }),
  ...withStatus(422, {
    LINK_REFUSED: (why: string) => `Cannot take the files: ${why}. ${UNCHANGED}`,
    ARCHIVE_REFUSED: (why: string) => `The archive was rejected: ${why}. ${UNCHANGED}`,
  }),
  ...withStatus(500, {
    VOLUME_FAILED: (why: string) => `The volume transfer failed on the agent: ${why}.`,
  }),
  ...withStatus(503, {
    VOLUME_PENDING: (id: string) => `The agent has not created the volume '${id}' yet. Try again.`,
  }),
  ...withStatus(501, {
    LINK_UNKNOWN: (agent: { id: string; hostname?: string }) =>
      `Agent ${agentLabel(agent)} is too old to rename volumes. Run: rimrock agent upgrade ${shortId(agent.id)}`,
    VOLUME_CALL_UNKNOWN: (agent: { id: string; hostname?: string }) =>
      `Agent ${agentLabel(agent)} is too old to transfer volumes. Run: rimrock agent upgrade ${shortId(agent.id)}`,
  }),
};
