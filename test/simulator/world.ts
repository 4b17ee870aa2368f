/** What all parts of a simulation share: faults, trace, audit, and the truth to check against. */
import { Environment } from "../../agent/testing/hosts/environment.ts";
import { Audit } from "./audit.ts";
import type { FaultKind, Options } from "./options.ts";
import { Truth } from "./truth.ts";

const TRACE_LINES = 60;

/** A rule that did not hold. Everything else that is thrown is a bug, too. */
export class Violation extends Error {
  override readonly name = "Violation";
}

export interface TraceLine {
  readonly atMs: number;
  readonly who: string;
  /** Called only when the line is shown. */
  readonly text: () => string;
}

export interface Finished {
  readonly digest: string;
  readonly turns: number;
  readonly runs: number;
  readonly dueTimes: number;
  /** How often an agent became unreachable. */
  readonly unreachable: number;
  readonly quietAfterMs: number;
}

export class World extends Environment {
  readonly options: Options;
  readonly startMs: number;
  readonly audit = new Audit();
  readonly truth = new Truth();
  /** Whether the audit is kept and every step checked: one of the runs of a seed does without. */
  readonly checked: boolean;
  readonly onTrace: ((line: TraceLine) => void) | undefined;
  faultsOn = true;
  /** Those that the checker of jobs has judged. */
  dueTimes = 0;
  readonly #lines: TraceLine[] = [];
  #line = 0;
  #intents = 0;

  constructor(
    options: Options,
    {
      checked,
      onTrace,
    }: { readonly checked: boolean; readonly onTrace?: ((line: TraceLine) => void) | undefined },
  ) {
    super(options.seed);
    this.options = options;
    this.startMs = options.startMs ?? this.clock.nowMs;
    this.clock.nowMs = this.startMs;
    this.checked = checked;
    this.onTrace = onTrace;
  }

  fault(kind: FaultKind): boolean {
    const rate = this.options.faults[kind];
    return rate > 0 && this.faultsOn && this.dice(kind).next() < rate;
  }

  /** How long a message is on its way: some milliseconds, or seconds. */
  delayMs(name: string): number {
    return this.fault("slow") ? this.between(name, 20, 3_000) : this.between(name, 1, 4);
  }

  /** The wall clock jumps by an hour all the time. */
  wallMs(): number {
    return this.clock.nowMs + this.between("wall", -1, 1) * 3_600_000;
  }

  /** Throws the first rule that did not hold, as far as can be seen from outside. */
  checkTruth(): void {
    const [problem] = this.truth.problems;
    if (problem !== undefined) throw new Violation(problem);
  }

  finished(counts: Pick<Finished, "turns" | "quietAfterMs">): Finished {
    const { runs, unreachable } = this.truth;
    return {
      ...counts,
      digest: this.audit.digest(),
      runs: runs.size,
      dueTimes: this.dueTimes,
      unreachable,
    };
  }

  /** A number that is used once. */
  newIntent(): number {
    return ++this.#intents;
  }

  trace(who: string, text: () => string): void {
    const line = { atMs: this.clock.nowMs - this.startMs, who, text };
    this.#lines[this.#line++ % TRACE_LINES] = line;
    this.onTrace?.(line);
  }

  /** The last lines, oldest first. */
  lastLines(count: number): readonly TraceLine[] {
    const kept = Math.min(this.#line, TRACE_LINES, count);
    return Array.from({ length: kept }, (_, at) => {
      return this.#lines[(this.#line - kept + at) % TRACE_LINES] as TraceLine;
    });
  }
}

export function traceText({ atMs, who, text }: TraceLine): string {
  return `${(atMs / 1_000).toFixed(3).padStart(9)}  ${who.padEnd(9)} ${text()}`;
}

/** Ids without the cluster's own part. */
export function shortId(id: string): string {
  return id.replace(/^[0-9a-f]{8}-[0-9a-f-]{27}-/, "");
}
