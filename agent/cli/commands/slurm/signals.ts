/**
 * Slurm signals either a job's steps or its batch shell, but an agent signals only the job's
 * wrapper. So each pair of target and signal travels as a signal of its own, its carrier. No
 * carrier is a signal that stops a task.
 */

import type { TaskSignal } from "../../../../worker/protocol/tasks/signals.ts";
import { fail } from "../../toolkit/command.ts";

export const CARRIERS = {
  steps: { USR1: "USR1", USR2: "USR2", URG: "URG", TERM: "ALRM", INT: "IO" },
  batch: { USR1: "VTALRM", USR2: "PROF", URG: "PWR", TERM: "XCPU", INT: "XFSZ" },
} as const;

export type SignalTarget = keyof typeof CARRIERS;

/** The numbers on Linux, where the job runs. This computer may number its signals differently. */
const NUMBERS = { INT: 2, KILL: 9, USR1: 10, USR2: 12, TERM: 15, URG: 23 } as const;

/** `USR1` for `usr1`, `SIGUSR1` and `10`. */
export function signalName(text: string): string {
  const [name = text] = Object.entries(NUMBERS).find(([, it]) => `${it}` === text) ?? [];
  return name.toUpperCase().replace(/^SIG/, "");
}

export function carrierOf(target: SignalTarget, text: string): TaskSignal {
  const carriers: Readonly<Record<string, TaskSignal>> = CARRIERS[target];
  const names = Object.keys(carriers).join(", ");
  return carriers[signalName(text)] ?? fail(`--signal does not support '${text}'; use ${names}`);
}

/** Shell lines that call `handler SIGNAL CARRIER` when a carrier arrives. */
export function trapLines(target: SignalTarget, handler: string): string {
  return Object.entries(CARRIERS[target])
    .map(([name, carrier]) => `trap '_trapped=1; ${handler} ${name} ${carrier}' ${carrier}`)
    .join("\n");
}
