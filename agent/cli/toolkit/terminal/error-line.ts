/** Words an error for the terminal: the server's own message, or what failed and a next step. */

import { printable } from "../../../../worker/protocol/files/file-name.ts";
import { KNOWN } from "../../../../worker/protocol/known-messages.ts";
import {
  SchedulerError,
  type SchedulerErrorCode,
  TokenError,
} from "../../../../worker/sdk/error.ts";
import { OperationError } from "../../../../worker/sdk/operation.ts";
import { isUntrusted, TRUST_ADVICE } from "../../../http-client/untrusted.ts";

/** The next step for each code. The error's message says what happened and where. */
const HINTS: { readonly [C in SchedulerErrorCode]: string } = {
  INVALID_CALL: "",
  UNAUTHENTICATED: 'this cluster requires authentication; log in with "rimrock login URL"',
  FORBIDDEN: "ask a cluster administrator for permission",
  NOT_SUBSCRIBED: "",
  FRAMEWORK_UNKNOWN: "the framework may have been removed; run the command again",
  REFUSED: "",
  FAILED_OVER: "another scheduler connected with the same framework ID and replaced this one",
  FRAMEWORK_REMOVED:
    "an administrator removed the framework, or it was disconnected for too long; run the command again",
  NOT_FOUND: "check that --master is the URL of a Rimrock or Mesos cluster",
  UNSUPPORTED: "the server does not support this request; check --master and the cluster's version",
  UNAVAILABLE: "check that the cluster is running, or start a local one with: rimrock start",
  HEARTBEAT_LOST: "check whether the master, or a proxy in front of it, has stopped responding",
  STREAM_ENDED: "check whether a proxy in front of the master closes long-running responses",
  PROTOCOL: "check that --master is the URL of a Rimrock or Mesos cluster",
  STORE_FAILED: "",
  ABORTED: "",
};

/** Translates the API calls named in the master's advice into commands. */
const COMMANDS: readonly (readonly [advice: RegExp, command: string])[] = [
  [/'(rimrock [a-z ]+)' \([A-Z_]+\)/g, "`$1`"],
  [/\bset '(force|anyway)'/g, "use --$1"],
  [
    /\broll it back, or force the change/g,
    "roll it back with rimrock service cancel, or use --force",
  ],
  [/\bGET_QUOTA\b/g, "`rimrock quota list`"],
  [/\bUPDATE_QUOTA\b/g, "`rimrock quota set`"],
  [/\bGET_AGENTS\b/g, "`rimrock agent list`"],
  [/\bGET_MAINTENANCE_STATUS\b/g, "`rimrock maintenance status`"],
  [/\bUPDATE_MAINTENANCE_SCHEDULE\b/g, "`rimrock maintenance schedule`"],
  [/\bSTOP_MAINTENANCE\b/g, "`rimrock maintenance stop`"],
];

/** Has no trailing newline. */
export function errorLine(error: unknown): string {
  // An operation's message has its own advice, and may quote names that tasks chose.
  if (error instanceof OperationError) return `rimrock: ${printable(errorText(error))}`;
  if (!SchedulerError.is(error)) return `rimrock: ${errorText(error)}`;
  const hint = masterMessage(error) === undefined ? hintFor(error) : "";
  const request = error.status === 500 && error.requestId ? ` (request ID ${error.requestId})` : "";
  return `rimrock: ${errorText(error)}${hint && `: ${hint}`}${request}`;
}

/** The master rejects a query parameter, but the user typed the flag of the same name. */
export function withFlagNames(line: string, flags: readonly string[]): string {
  return line.replace(/\bfor the parameter '(\w+)':/, (text, name: string) =>
    flags.includes(name) ? `for --${name}:` : text,
  );
}

/** What went wrong, in one line, to be quoted in a longer message. */
export function errorText(error: unknown): string {
  const message = SchedulerError.is(error) ? masterMessage(error) : undefined;
  return message ?? oneLine(error instanceof Error ? error.message : String(error));
}

/** The master's own message, which has its own advice. A bare 404 may come from any server. */
function masterMessage({
  status,
  url,
  serverCode,
  serverMessage = "",
}: SchedulerError): string | undefined {
  const text = oneLine(serverMessage);
  if (url === undefined || serverCode === "NOT_FOUND") return undefined;
  const isRejection = (status === 400 || status === 409) && /^[^<]/.test(text);
  if (!isRejection && !isSentence(text)) return undefined;
  const message = COMMANDS.reduce((all, [advice, command]) => all.replace(advice, command), text);
  // The user needs to know which cluster to log in to.
  return status === 401 ? `cannot authenticate to ${new URL(url).origin}: ${message}` : message;
}

/** A master's message ends with a period or a command; other servers send a page or a few words. */
function isSentence(text: string): boolean {
  return /^['/A-Z][^<]*(?:[.?]$|\brimrock [a-z])/.test(text);
}

function oneLine(text: string): string {
  return text.trim().replaceAll(/\s*\n\s*/g, " ");
}

function hintFor(error: SchedulerError): string {
  const { code, status, message, url = "" } = error;
  const missing = status === 404 || status === 501 ? url : "";
  const isOurs =
    /\/(kill-task|policy|priorities|preemptible|audit|why|what-if|whoami|tokens|credentials|clusters|issuers)\b/.test(
      missing,
    );
  if (/\/drain-agent\b/.test(missing))
    return "this master cannot move services off an agent before draining it; use --now to kill the agent's tasks immediately";
  if (isOurs)
    return "Apache Mesos does not support this request, and an older Rimrock may not either";
  if (code === "REFUSED" && message.includes(KNOWN.notAuthorized)) {
    return 'list your teams with "rimrock whoami", and choose one with "rimrock run --team TEAM"';
  }
  if (status === 429 || error instanceof TokenError) return "";
  if (status === undefined && isUntrusted(message)) return TRUST_ADVICE;
  return HINTS[code];
}
