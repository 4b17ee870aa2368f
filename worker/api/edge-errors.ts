/** Errors that the edge and the relays find without the master's core. */
import { type ErrorAnswer, withStatus } from "./answer.ts";
import { nameHint } from "./master-errors.ts";

export const edgeErrors = {
  ...withStatus(400, {
    BODY_BROKEN: (cause: unknown) => `The body broke off (${cause}). Send the whole request again.`,
    STREAM_ID_ON_SUBSCRIBE: () =>
      "A SUBSCRIBE opens a new stream, so it must not carry the header 'Mesos-Stream-Id'. " +
      "Leave it out.",
    SUBSCRIBE_IN_BATCH: () =>
      "A SUBSCRIBE is answered with a stream. Send it in a request of its own.",
    BATCH_MALFORMED: (sentence: string) => `${sentence} None of its calls was made.`,
    PARAMETER_UNKNOWN: (name: string, known: readonly string[], meant: string | undefined) => {
      if (known.length === 0) return `This path takes no parameters, not '${name}'.`;
      const hint = meant ? `Did you mean '${meant}'?` : `There are: ${known.join(", ")}.`;
      return `This path knows no parameter '${name}'. ${hint}`;
    },
    HOST_INVALID: () => "Ask by the control plane's plain host name or address.",
    NO_HELP: (path: string) => `There is no help at ${path}. GET /help lists what there is.\n`,
    NO_PROFILER: () =>
      "There is no profiler: the master runs as an object at the edge. GET /metrics/snapshot " +
      "tells how long its work takes.\n",
  }),
  ...withStatus(404, {
    NOT_FOUND: (path: string) =>
      `There is nothing at ${path}. The APIs are at /api/v1 and /api/v1/scheduler.`,
    // Clients read only the status.
    FILE_NOT_FOUND: () => "",
    NO_AGENT_FILE: () =>
      "This deployment carries no agent. Deploy it again after `npm run build`, or run " +
      "`npx rimrock-agent` from a checkout.",
  }),
  ...withStatus(413, {
    BATCH_TOO_LONG: (limit: number) =>
      `The body has more than ${limit} calls, and none was made. Send them in several requests.`,
    BODY_TOO_LARGE: (limit: number) =>
      `The body has more than ${limit} bytes. Send it in several calls.`,
  }),
  ...withStatus(500, {
    TURN_FAILED: () =>
      "The master failed on this call; nothing of it was done. The call is in its log. " +
      "Please report it.",
    EDGE_FAILED: () =>
      "The request met a bug in the master's HTTP layer. It is in the log. Please report it.",
    MISCONFIGURED: (lines: string) => `This deployment is not configured correctly:\n${lines}\n`,
  }),
  ...retryAfter(1, {
    MASTER_UNREACHED: () =>
      "The master did not answer: it restarts or has too much to do. What became of the call is " +
      "not known; try again.",
    TOO_MANY_READS: () => "Too many clients are reading the master's state just now; try again.",
  }),
  ...retryAfter(10, {
    DISK_FULL: () =>
      "The disk with the master's state is full. Nothing of the call was kept, and nothing will " +
      "be until there is room: free some, and the master goes on by itself.",
  }),
  ...retryAfter(60, {
    NO_ROOT_SECRET: () =>
      "This deployment is closed and has no secret. Run `npm run deploy`, which sets " +
      "RIMROCK_SECRET; or set RIMROCK_OPEN=yes to give full control to all who can reach it.",
    MASTER_OLDER: () =>
      "The master still runs the version before this deployment, which does not know this call. " +
      "It changes over within five minutes; try again then.",
  }),
};

function retryAfter<Code extends string>(seconds: number, sentences: Record<Code, () => string>) {
  return withStatus(503, sentences, { "Retry-After": String(seconds) });
}

/** Why a relayed call got no answer from its agent. */
export const relayErrors = {
  ...withStatus(403, {
    AGENT_TOO_OLD: (id: string) =>
      `Agent ${id} is too old to limit this call to what the caller may use. Update the agent.`,
  }),
  ...withStatus(401, {
    CALLER_REFUSED: (id: string) =>
      `The credentials expired or were revoked before agent ${id} answered. Get new ones.`,
  }),
  ...withStatus(404, {
    AGENT_NOT_FOUND: (id: string) =>
      `There is no agent ${id} in this cluster. ${nameHint("agent")}`,
  }),
  ...withStatus(503, {
    AGENT_NOT_CONNECTED: (id: string) =>
      `Agent ${id} is not connected to the master. Try again when it is back.`,
    AGENT_LOST: (id: string) => `Agent ${id} was lost or restarted before it answered. Try again.`,
    TOO_MANY_CALLS: (id: string) =>
      `Agent ${id} has too many open calls. Close some, or try again later.`,
  }),
  ...withStatus(504, {
    TIMED_OUT: (id: string) => `Agent ${id} did not answer within 30 seconds. Try again.`,
  }),
};

/** These codes are part of the link protocol: agents act on them. */
export const linkErrors = {
  BAD_REQUEST: (cause: ErrorAnswer): ErrorAnswer => ({ ...cause, code: "BAD_REQUEST" }),
  ...withStatus(400, {
    PROTOCOL_VERSION: ({ agent, master }: { agent: number; master: number }) =>
      `The agent speaks version ${agent} of the link, the master version ${master}. ` +
      "Install the same release on both sides.",
  }),
  ...withStatus(403, {
    WRONG_KEY: () =>
      "An agent must use the credentials of its own machine, as at its registration.",
  }),
  ...withStatus(404, {
    NOT_FOUND: (path: string) => `There is nothing at ${path} for agents.`,
    RELAY_NOT_FOUND: (name: string) =>
      `There is no relay '${name.slice(0, 64)}'. Use the one that the registration named.`,
  }),
  ...withStatus(409, {
    REGISTER_AGAIN: () => "This is not the agent's live session. Register again.",
  }),
  ...withStatus(410, {
    CALL_UNKNOWN: () => "Nobody waits for the answer to this call any more. Drop it.",
  }),
  ...withStatus(426, {
    UPGRADE_REQUIRED: () =>
      "This path takes only WebSockets. A proxy may have dropped the Upgrade header.",
  }),
  ...withStatus(500, {
    MASTER_FAILED: () => "The master failed on this registration. See its log.",
    EDGE_FAILED: () => "The request met a bug. See the master's log.",
  }),
  ...withStatus(503, {
    TRY_AGAIN: (reason?: string) => reason ?? "The master did not answer in time. Send it again.",
  }),
};
