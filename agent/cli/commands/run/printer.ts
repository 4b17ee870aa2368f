/**
 * What `rimrock run` shows: the tasks' output, and on stderr a few notes; or everything as JSON
 * lines.
 */

import { hasValue } from "../../../../worker/protocol/agents/attribute-text.ts";
import { shortId } from "../../../../worker/protocol/ids.ts";
import { statusText } from "../../../../worker/protocol/records/status-text.ts";
import { isTerminal } from "../../../../worker/protocol/task-state.ts";
import { commandExitCode, explainsExit } from "../../../../worker/protocol/tasks/exit-code.ts";
import type * as mesos from "../../../../worker/protocol/v1/mesos.ts";
import { SchedulerError } from "../../../../worker/sdk/error.ts";
import { unavailableText } from "../../../../worker/sdk/placement/failure-text.ts";
import { isHostname } from "../../../../worker/sdk/placement/site.ts";
import { isFromOldAgent } from "../../../../worker/sdk/run-task.ts";
import { followFile, outputPath } from "../../../../worker/sdk/task-io/sandbox.ts";
import type { CommandContext } from "../../toolkit/command.ts";
import { outputSink } from "../../toolkit/tasks/task-place.ts";
import { errorText } from "../../toolkit/terminal/error-line.ts";
import { amountsText, paint } from "../../toolkit/terminal/print.ts";
import type { Demand } from "./offer-fit.ts";
import { FAILOVER_SECONDS, type RunListener, type WaitState } from "./tasks.ts";

/** For agents that do not push output. Each poll is a billed request on Cloudflare. */
const POLL_MS = { initial: 50, max: 5_000 };
/** How long to wait for the remaining output of an ended task whose agent is unreachable. */
const DRAIN_GRACE_MS = 15_000;
/** Misfits that one note names. */
const MISFITS_SHOWN = 3;

export interface RunPrinter extends RunListener {
  note(sentence: string): void;
  waiting(state: WaitState): void;
  /** Prints the final event. */
  exit(code: number): void;
}

export function runPrinter(
  context: CommandContext,
  {
    areMany,
    attributes,
    role,
  }: { readonly areMany: boolean; readonly role: string } & Pick<Demand, "attributes">,
): RunPrinter {
  const { terminal, json, master, operator } = context;
  const event = (fields: Readonly<Record<string, unknown>>): void =>
    terminal.out(`${JSON.stringify(fields)}\n`);
  const note = (sentence: string): void =>
    terminal.err(`${paint(terminal, "dim", `rimrock: ${sentence}`)}\n`);

  const output: RunListener["output"] = async (place, stream, until) => {
    const { agentId, frameworkId, executorId, taskId, instance } = place;
    const sink = outputSink(context, taskId, stream, areMany ? instance : undefined);
    const path = outputPath(frameworkId, executorId, stream);
    const onGap = () =>
      note(
        `part of the ${stream} of task ${taskId} is missing: the agent rotated the log file before this command could read it`,
      );
    const follow = { agentId, path, pollMs: POLL_MS, graceMs: DRAIN_GRACE_MS, onGap, ...until };
    try {
      // The task is new, so all of its rotated files are still to be read.
      const pieces = followFile(operator, { ...follow, older: [], endsAtExit: true });
      for await (const bytes of pieces) sink.write(bytes);
      sink.end();
    } catch (error) {
      sink.end();
      if (!SchedulerError.is(error)) throw error;
      note(
        `the ${stream} of task ${taskId} on agent ${shortId(agentId)} is incomplete: ${errorText(error)}`,
      );
    }
  };
  return {
    note,
    output,
    status: (instance, status) => {
      if (json) event(stateEvent(instance, status));
      else if (isWorthANote(status)) note(stateSentence(instance, status));
    },
    left: (isTornDown) => {
      if (isTornDown) return;
      note(
        "the master is not responding, so the tasks may still be running; the master " +
          `will kill them, at the earliest ${FAILOVER_SECONDS} s after this command disconnects`,
      );
    },
    disconnected: (error) =>
      note(
        `lost the connection to the master; the tasks keep running. Reconnecting: ${errorText(error)}`,
      ),
    reconnected: () => note(`reconnected to ${master.url}`),
    waiting: (state) => {
      if (state.pending === 0) return;
      note(waitSentence(state));
      void unavailableMatches(context, attributes).then((text) => text && note(text));
      void quotaLimit(context, role).then((text) => text && note(text));
    },
    exit: (code) => {
      if (json) event({ event: "EXIT", exit_code: code });
    },
  };
}

/** An offer does not show that a quota has cut it. */
async function quotaLimit({ operator }: CommandContext, role: string): Promise<string | undefined> {
  // The caller may not see quotas. The offers' reasons remain.
  const found = await operator.ask({ type: "GET_QUOTA" }).catch(() => undefined);
  const { limits = {} } = found?.get_quota?.status.configs?.find((it) => it.role === role) ?? {};
  const amounts = Object.entries(limits).map(([name, { value }]) => [name, value] as const);
  if (amounts.length === 0) return undefined;
  const limit = amountsText(Object.fromEntries(amounts));
  return `the team '${role}' has a quota limit of ${limit}, so an agent may have more than it offers`;
}

/** Such agents make no offers, so only the master knows them. */
async function unavailableMatches(
  { operator }: CommandContext,
  wanted: Demand["attributes"],
): Promise<string | undefined> {
  const state = ["away", "faulty", "DRAINING", "DRAINED", "DEACTIVATED"];
  const fields = ["id", "hostname", "state", "obstacle", "attributes"] as const;
  // Mesos has no such list, and the caller may not see agents. The offers' reasons remain.
  const found = await operator.records.search("agents", { state, fields }).catch(() => undefined);
  const matching = found?.agents.filter(({ hostname, attributes }) =>
    [...wanted].every(([name, value]) => {
      const own = attributes[name] ?? (isHostname(name) ? hostname : undefined);
      return typeof own === "string" && hasValue(own.replaceAll(", ", ","), value);
    }),
  );
  return unavailableText(matching ?? []);
}

/** Normal progress is silent, as for a local command, which also reports its own failure. */
function isWorthANote({ state, message }: mesos.TaskStatus): boolean {
  if (state === "TASK_FINISHED" || state === "TASK_KILLED") return false;
  if (state === "TASK_FAILED")
    return commandExitCode(message ?? "") === undefined || explainsExit(message ?? "");
  return isTerminal(state) || state === "TASK_UNREACHABLE" || state === "TASK_UNKNOWN";
}

function stateSentence(instance: string, { state, reason, message }: mesos.TaskStatus): string {
  const why = statusText({ reason, message }) ?? "";
  if (isFromOldAgent(message ?? "")) {
    return `task ${instance} is ${state}: its agent is too old to support --file; run "rimrock agent upgrade --all"`;
  }
  const next = state === "TASK_UNREACHABLE" ? "; waiting for its agent to reconnect" : "";
  return `task ${instance} is ${state}${why === "" ? "" : ` (${why})`}${next}`;
}

function stateEvent(instance: string, status: mesos.TaskStatus) {
  return {
    event: "STATE",
    task: status.task_id.value,
    instance,
    state: status.state,
    agent: status.agent_id?.value ?? null,
    reason: status.reason ?? null,
    message: status.message ?? null,
  };
}

function waitSentence({ pending, misfits }: WaitState): string {
  const what = pending === 1 ? "the task is waiting" : `${pending} tasks are waiting`;
  if (misfits.size === 0) {
    return `${what}: no agent has offered free resources yet; see: rimrock agent list`;
  }
  const shown = [...misfits.values()].slice(0, MISFITS_SHOWN).join("; ");
  const more = misfits.size > MISFITS_SHOWN ? `; and ${misfits.size - MISFITS_SHOWN} more` : "";
  return `${what}: ${shown}${more}`;
}
