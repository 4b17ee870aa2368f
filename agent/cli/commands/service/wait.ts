/** `--wait`: follows a deployment, and the roll-back after it. Progress goes to stderr. */

import type { Deployment, InstanceCounts } from "../../../../worker/protocol/services/answers.ts";
import { formatSpan } from "../../../../worker/std/readable.ts";
import {
  type CommandContext,
  EXIT_FAILED,
  type Flags,
  type FlagValues,
} from "../../toolkit/command.ts";
import { EXIT_TIMEOUT } from "../../toolkit/exit-code.ts";
import { untilInterrupted } from "../../toolkit/tasks/log-view.ts";
import { counted, printable, printJson, warn } from "../../toolkit/terminal/print.ts";
import { printFailure } from "./failure.ts";

const EXIT_PAUSED = 3;
/** The stream lacks the master's reasons, so they are asked for this long after a change. */
const STALL_MS = 3_000;
const SERVICES_READ = 20;

export const timeoutFlag = {
  timeout: {
    kind: "duration",
    placeholder: "TIME",
    help: "like --wait, but stop waiting after this long",
    minimum: 1,
    // The longest delay of a timer.
    maximum: 24 * 86_400_000,
  },
} as const satisfies Flags;

export const waitFlags = {
  wait: { kind: "switch", help: "wait for the deployment to finish, and show its progress" },
  ...timeoutFlag,
} as const satisfies Flags;

export const WAIT_HELP = `When waiting, the exit code is 0 if the deployment succeeds, 1 if it fails, ${EXIT_PAUSED} if canaries need
to be promoted, and ${EXIT_TIMEOUT} after --timeout. Ctrl-C and --timeout do not stop the deployment.`;

/** Ends a command that may have begun a deployment. With --json, prints the answer. */
export async function conclude(
  context: CommandContext,
  answer: { readonly deployment?: Deployment },
  { wait, timeout }: FlagValues<typeof waitFlags>,
): Promise<number> {
  const { deployment } = answer;
  if (deployment === undefined || (!wait && timeout === undefined)) {
    if (context.json) return printJson(context, answer);
    if (deployment && !deployment.ended) context.terminal.out(`${verdictOf(deployment)}\n`);
    return 0;
  }
  return await untilInterrupted(context, async (interrupt) => {
    const limit = new AbortController();
    const cancel = timeout ? context.operator.clock.after(timeout, () => limit.abort()) : undefined;
    const signal = AbortSignal.any([interrupt, limit.signal]);
    try {
      const last = await follow(context, deployment, signal);
      const back = last.rolled_back_by;
      const roll_back = back && (await follow(context, { id: back }, signal));
      if (context.json) printJson(context, { ...answer, deployment: last, roll_back });
      return exitCodeOf(last);
    } finally {
      cancel?.();
    }
  });
}

/** A roll-back restores definitions. It does not restore a secret, which may be the cause. */
async function warningsOf(
  { operator }: CommandContext,
  { services = [] }: Known,
  signal: AbortSignal,
): Promise<readonly string[]> {
  const kept = services.filter(({ action }) => action !== "delete").slice(0, SERVICES_READ);
  // The result is known, and a cluster that fails now must not change the exit code.
  const read = await Promise.all(
    kept.map(({ id }) => operator.services.get(id, { signal }).catch(() => undefined)),
  );
  return read.flatMap((it) => it?.warnings?.map((text) => `Warning for ${it.id}: ${text}`) ?? []);
}

function exitCodeOf({ state }: Partial<Deployment>): number {
  if (state === "succeeded") return 0;
  if (state === "paused") return EXIT_PAUSED;
  return state === "running" ? EXIT_TIMEOUT : EXIT_FAILED;
}

type Known = Pick<Deployment, "id"> & Partial<Deployment>;

/** Returns the last that was heard of it. */
async function follow(context: CommandContext, first: Known, signal: AbortSignal): Promise<Known> {
  const { services, clock } = context.operator;
  const say = narrator(context);
  let last = first;
  const failed = new Set<string>();
  let cancelStall: (() => void) | undefined;
  const explain = async (): Promise<void> => {
    // The stream reports a cluster that does not answer.
    const now = await services.deployment(first.id, { signal }).catch(() => undefined);
    if (now?.why && now.state === "running" && last.state === "running") say("why", now.why);
  };
  const onDisconnected = () => say("progress", "The cluster is not responding; retrying.");
  try {
    for await (const now of services.follow(first.id, { signal, onDisconnected })) {
      last = now;
      const failure = now.state === "succeeded" ? undefined : now.last_failure;
      if (failure && !failed.has(failure.service)) {
        failed.add(failure.service);
        await printFailure(context, failure, signal);
      }
      if (now.state !== "running") break;
      say("progress", progressOf(now));
      cancelStall ??= clock.after(STALL_MS, () => {
        cancelStall = undefined;
        void explain();
      });
    }
  } finally {
    cancelStall?.();
  }
  const warnings = last.state === "succeeded" ? await warningsOf(context, last, signal) : [];
  const verdict = [verdictOf(last), ...warnings].map((line) => printable(line)).join("\n");
  if (last.state !== "succeeded") warn(context, verdict);
  else if (!context.json) context.terminal.out(`${verdict}\n`);
  return last;
}

/** Prints a line unless it repeats the last of its kind. */
function narrator({ terminal }: CommandContext): (kind: "progress" | "why", line: string) => void {
  const said = { progress: "", why: "" };
  return (kind, line) => {
    if (said[kind] !== line) terminal.err(`  ${printable(line)}\n`);
    said[kind] = line;
  };
}

function progressOf({ services }: Deployment): string {
  const sum = (name: keyof InstanceCounts) =>
    services.reduce((total, { counts }) => total + (counts?.[name] ?? 0), 0);
  const subject = services.length === 1 ? services[0]?.id : counted(services.length, "service");
  if (sum("wanted") === 0) return `${subject}: scaling to 0 instances`;
  const others = (["outdated", "unhealthy"] as const)
    .filter((name) => sum(name) > 0)
    .map((name) => `, ${sum(name)} ${name}`);
  return `${subject}: ${sum("ready")} of ${sum("wanted")} ready${others.join("")}`;
}

function verdictOf({ id, state, why, started = "", ended = "", ...rest }: Known): string {
  const only = rest.services?.length === 1 ? rest.services[0]?.id : undefined;
  const subject = `${rest.rolls_back ? "Rollback" : "Deployment"}${only ? ` of ${only}` : ""}`;
  const name = only ?? id;
  switch (state) {
    case undefined:
    case "running":
      return `${subject} is in progress. Follow it with: rimrock service wait ${name}`;
    case "paused":
      return `The canaries are ready. Run "rimrock service promote ${name}" to continue, or "rimrock service cancel ${name}" to roll back.`;
    case "succeeded":
      return `${subject} succeeded in ${formatSpan(Date.parse(ended) - Date.parse(started))}.`;
    case "failed":
      return `${subject} failed. ${only ? why?.replace(`${only}: `, "") : why}`;
    case "cancelled":
      return `${subject} was canceled.`;
    case "superseded":
      return `${subject} was superseded by a newer deployment.`;
  }
}
