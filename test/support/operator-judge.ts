/**
 * Judges what an operator is told about a failure, against what a client of the app has seen. It
 * is pure, so that tests on virtual time and benchmarks on real machines apply the same rules:
 *
 * 1. While calls have been failing for 90 s, the first problem of `status` names the cause, and an
 *    alert is open.
 * 2. Each service or agent gets at most one alert of a type, and one event that ends its alerts.
 * 3. Two minutes after the repair, calls succeed, `status` is clean, and no alert is open.
 *
 * A control plane that is down cannot alert, so do not judge its outages here.
 */

import { describeEvent } from "../../worker/protocol/records/event-text.ts";
import type { ClusterEvent } from "../../worker/protocol/records/events.ts";
import type { Concern } from "../../worker/sdk/attention/concerns.ts";

export const TOLD_WITHIN_MS = 90_000;
export const CLEAR_WITHIN_MS = 120_000;
/** Failed calls this close together are one failure, so that a crash each minute counts. */
const GAP_MS = 70_000;

/** Each list is oldest first, and covers one scenario. */
export interface Observed {
  readonly calls: readonly { readonly atMs: number; readonly ok: boolean }[];
  /** The `concerns` of `rimrock status --json`, every few seconds. */
  readonly samples: readonly { readonly atMs: number; readonly concerns: readonly Concern[] }[];
  /** The events of the filter `alerts`. A webhook's JSON bodies will do. */
  readonly alerts: readonly ClusterEvent[];
}

export interface Fault {
  /** Must match "WHAT: WHY" of the first problem. */
  readonly cause: RegExp;
  readonly inflictedMs: number;
  /** Keep observing until all is clear, or for `CLEAR_WITHIN_MS`. */
  readonly repairedMs: number;
}

export interface Judgment {
  /** Sentences. Empty if the operator was told all in time. */
  readonly complaints: readonly string[];
  /** Whether calls failed for 90 s. If not, rule 1 had nothing to judge. */
  readonly isLasting: boolean;
  /** From the fault until `status` first named the cause, and until the first alert. */
  readonly statusMs: number | undefined;
  readonly alertMs: number | undefined;
  /** From the repair until `status` stayed clean and the last alert ended. */
  readonly clearMs: number | undefined;
}

export function judgeFault(fault: Fault, observed: Observed): Judgment {
  const { cause, inflictedMs, repairedMs } = fault;
  const { calls, samples, alerts } = observed;
  const at = (ms: number) => `${Math.round((ms - inflictedMs) / 1_000)} s after the fault`;
  const namesCause = ({ concerns }: Observed["samples"][number]) => cause.test(lineOf(concerns[0]));
  const complaints: string[] = [];
  const overdue = overdueSpans(calls, repairedMs);
  for (const { fromMs, toMs } of overdue) {
    const during = samples.filter(({ atMs }) => fromMs <= atMs && atMs <= toMs);
    const wrong = during.find((it) => !namesCause(it));
    const silentMs = [fromMs, ...during.map(({ atMs }) => atMs)].find(
      (ms) => openAlerts(alerts, ms).length === 0,
    );
    if (during.length === 0) complaints.push(`No sample of status was taken ${at(fromMs)}.`);
    if (wrong)
      complaints.push(`${at(wrong.atMs)}, status lacks ${cause}: ${lineOf(wrong.concerns[0])}`);
    if (silentMs !== undefined) complaints.push(`${at(silentMs)}, no alert is open.`);
  }
  complaints.push(...pairingComplaints(alerts));
  const clearMs = clearedMs(observed, repairedMs);
  if (clearMs === undefined || clearMs > CLEAR_WITHIN_MS) {
    const [status, open] = [lineOf(samples.at(-1)?.concerns[0]), openAlerts(alerts).join(", ")];
    complaints.push(`Not clear in time (${clearMs} ms). Status: ${status}. Open alerts: ${open}.`);
  }
  if (!calls.at(-1)?.ok) complaints.push("The app still fails after the repair.");
  const since = (ms: number | undefined) => (ms === undefined ? undefined : ms - inflictedMs);
  const first = alerts.find(begins);
  return {
    complaints,
    isLasting: overdue.length > 0,
    statusMs: since(samples.find((it) => it.atMs >= inflictedMs && namesCause(it))?.atMs),
    alertMs: since(first && Date.parse(first.time)),
    clearMs,
  };
}

/** For routine work, which must send no alert, and end with a clean `status`. */
export function judgeHarmless({ calls, samples, alerts }: Observed): readonly string[] {
  const left = samples.at(-1)?.concerns ?? [];
  return [
    ...(calls.at(-1)?.ok && samples.length > 0 ? [] : ["The app was not seen to work at the end."]),
    ...overdueSpans(calls, Infinity).map(() => "Calls failed for 90 s."),
    ...alerts.map((event) => `Sent ${event.type}: ${describeEvent(event)}`),
    ...left.map((concern) => `Status is not clean: ${lineOf(concern)}`),
  ];
}

/** The commands that a message advises, as printed but without `rimrock`. */
export function advisedCommands(text: string): string[] {
  const found = text.matchAll(/(?<=: |")rimrock ([a-z].*?)(?=[.,;]?$|[.,;] |"| \(| [A-Z][a-z])/gm);
  return Array.from(found, ([, command = ""]) => command);
}

/** The services and agents whose alert has begun and not ended. */
export function openAlerts(alerts: Observed["alerts"], atMs = Infinity): string[] {
  const open = new Set<string>();
  for (const event of alerts.filter(({ time }) => Date.parse(time) <= atMs)) {
    if (begins(event)) open.add(subjectOf(event));
    else if (ends(event)) open.delete(subjectOf(event));
  }
  return [...open];
}

/** The times before the repair at which calls had been failing for 90 s. */
function overdueSpans(calls: Observed["calls"], repairedMs: number) {
  const spans: { fromMs: number; toMs: number }[] = [];
  for (const { atMs } of calls.filter((it) => !it.ok && it.atMs < repairedMs)) {
    const last = spans.at(-1);
    if (last && atMs - last.toMs <= GAP_MS) last.toMs = atMs;
    else spans.push({ fromMs: atMs, toMs: atMs });
  }
  // A failure that comes and goes is known to have lasted only once a call fails again.
  return spans.flatMap(({ fromMs, toMs }) => {
    const late = calls.find((it) => !it.ok && it.atMs >= fromMs + TOLD_WITHIN_MS);
    return late && late.atMs <= toMs ? { fromMs: late.atMs, toMs } : [];
  });
}

function pairingComplaints(alerts: Observed["alerts"]): string[] {
  const paired = alerts.filter((it) => begins(it) || ends(it));
  return [...new Set(paired.map(subjectOf))].flatMap((subject) => {
    const verbs = paired.filter((it) => subjectOf(it) === subject).map(verbOf);
    const isPaired = /^(degraded|down|degraded down)( up)?$/.test(verbs.join(" "));
    return isPaired ? [] : `The events of ${subject} are: ${verbs.join(", ")}.`;
  });
}

function clearedMs({ samples, alerts }: Observed, repairedMs: number): number | undefined {
  const clean = samples[samples.findLastIndex(({ concerns }) => concerns.length > 0) + 1];
  if (clean === undefined || openAlerts(alerts).length > 0) return undefined;
  const endsMs = alerts.filter(ends).map(({ time }) => Date.parse(time));
  return Math.max(repairedMs, clean.atMs, ...endsMs) - repairedMs;
}

/** Jobs and a machine's faults have other words for the same. */
const VERBS = { late: "down", fault_found: "down", recovered: "up", fault_cleared: "up" };
const verbOf = ({ type }: ClusterEvent): string =>
  type.replace(/.*\.(.*)/, (_, verb) => VERBS[verb] ?? verb);
const begins = (event: ClusterEvent): boolean => ["down", "degraded"].includes(verbOf(event));
const ends = (event: ClusterEvent): boolean => verbOf(event) === "up";

function subjectOf(event: ClusterEvent): string {
  if ("definition" in event) return event.definition.id;
  if ("framework" in event) return `framework ${event.framework.name}`;
  if ("problem" in event && "agent" in event) return `${event.problem} ${event.agent.hostname}`;
  return "agent" in event ? `agent ${event.agent.hostname}` : event.type;
}

function lineOf(concern: Concern | undefined): string {
  return concern ? `${concern.what}: ${concern.why}` : "(clean)";
}
