/** The faults that are set on one cluster, and the test's background work, which they may break. */
import type { Clock } from "../../../worker/sdk/clock.ts";
import type { Transport } from "../../../worker/sdk/transport.ts";
import { choices } from "../arguments.ts";
import type { Message } from "./messages.ts";
import { checkRule, type Effect, matches, type Rule } from "./rules.ts";
import { durationText, ruleText } from "./script.ts";
import { FaultyTransport, type Hit } from "./transport.ts";

/** A fault that has been set. Check `fired` to be sure that the test has met it. */
export interface Fault {
  /** How often the fault has happened so far. */
  readonly fired: number;
}

export type AgentFault = "cut" | "crash" | "kill" | "drain";

export interface FaultsHost {
  readonly clock: Clock;
  /** Reaches the master without faults. */
  readonly transport: Transport;
  /** The agents that can suffer this fault now, without undoing what the test did to them. */
  agentsFor(fault: AgentFault): readonly string[];
  trace(line: string): void;
  /** Makes the current or next wait throw. */
  fail(error: unknown): void;
}

/** Sees every message, and may return a random fault for it unless its request already has one. */
export type Chooser = (message: Message, mayHit: boolean) => Effect | undefined;

const SHOWN = { faults: 10, columns: 200 } as const;

interface Entry {
  readonly text: string;
  fired: number;
}

interface ActiveRule extends Rule {
  readonly entry: Entry;
  seen: number;
}

export class Faults {
  readonly transport: FaultyTransport;
  readonly startMs: number;
  /** The test's own faults, by name. */
  readonly defined = new Map<string, () => unknown>();
  chooser: Chooser | undefined;
  readonly host: FaultsHost;
  readonly #entries: Entry[] = [];
  readonly #closed = new AbortController();
  #rules: ActiveRule[] = [];
  #cancelTimers: (() => void)[] = [];

  constructor(host: FaultsHost) {
    this.host = host;
    this.startMs = host.clock.now();
    this.transport = new FaultyTransport(host.transport, host.clock, (it) => this.#judge(it));
  }

  get elapsedMs(): number {
    return this.host.clock.now() - this.startMs;
  }

  /** For the report of a failed wait. */
  unfiredLines(): string[] {
    const unfired = this.#entries.filter(({ fired }) => fired === 0);
    if (unfired.length === 0) return [];
    const shown = unfired.slice(0, SHOWN.faults).map(({ text }) => text.slice(0, SHOWN.columns));
    const rest = unfired.length > shown.length ? [`and ${unfired.length - shown.length} more`] : [];
    return ["Faults that never fired:", ...[...shown, ...rest].map((line) => `  ${line}`)];
  }

  add(rule: Rule): Fault {
    checkRule(rule);
    const entry = { text: ruleText(rule), fired: 0 };
    this.#rules.push({ ...rule, entry, seen: 0 });
    return this.#track(entry);
  }

  at(ms: number, text: string, action: () => unknown): Fault {
    const entry = { text, fired: 0 };
    this.schedule(ms, () => {
      entry.fired++;
      return action();
    });
    return this.#track(entry);
  }

  /** `ms` counts from the cluster's start. */
  schedule(ms: number, action: () => unknown): void {
    this.#cancelTimers.push(this.host.clock.after(ms - this.elapsedMs, () => this.watch(action)));
  }

  /** The fault, if any, of a task that starts now. */
  forTask(taskId: string): Effect | undefined {
    return this.#judge([{ name: "START", isCall: false, tasks: [taskId] }])?.effect;
  }

  breakStreams(): void {
    this.host.trace(`breaks ${this.transport.breakStreams()} event stream(s)`);
  }

  inject(name: string): void {
    const action = this.defined.get(name);
    if (action === undefined) {
      const known = [...this.defined.keys()];
      const hint = known.length > 0 ? choices(String(name), known) : "Call defineFault() first.";
      throw new TypeError(`There is no fault "${name}". ${hint}`);
    }
    this.host.trace(name);
    this.watch(action);
  }

  /** Runs `work`, whose error fails the test unless the cluster has closed. */
  watch(work: (signal: AbortSignal) => unknown): void {
    const { signal } = this.#closed;
    void (async () => work(signal))().catch((error: unknown) => {
      if (!signal.aborted) this.host.fail(error);
    });
  }

  /** Removes the faults that are still to come. */
  stop(): void {
    this.chooser = undefined;
    this.#rules = [];
    for (const cancel of this.#cancelTimers.splice(0)) cancel();
  }

  close(): void {
    this.stop();
    this.#closed.abort(new Error("the test cluster is closed"));
  }

  #track(entry: Entry): Fault {
    this.#entries.push(entry);
    return {
      get fired() {
        return entry.fired;
      },
    };
  }

  /**
   * A request suffers one fault. Every rule counts every message, whatever became of it, so that
   * removing one rule does not move another; a rule that was due as well takes the next match.
   */
  #judge<M extends Message>(messages: readonly M[]): Hit<M> | undefined {
    let hit: Hit<M> | undefined;
    let winner: ActiveRule | undefined;
    for (const message of messages) {
      const chosen = this.chooser?.(message, hit === undefined);
      if (chosen !== undefined) hit = { effect: chosen, message };
      for (const rule of this.#rules) {
        const { skip = 0, times = 1 } = rule.options;
        if (!matches(rule, message) || rule.seen++ < skip || rule.entry.fired >= times) continue;
        // A repetition is of one call, while a loss or delay hits the rest of the batch too.
        if (hit !== undefined && (winner !== rule || rule.effect.type === "repeat")) continue;
        hit ??= { effect: rule.effect, message };
        winner = rule;
        rule.entry.fired++;
      }
    }
    if (hit !== undefined) this.host.trace(hitText(hit));
    return hit;
  }
}

function hitText({ effect, message: { name, tasks, state } }: Hit<Message>): string {
  const duration = "ms" in effect && `(${durationText(effect.ms)})`;
  return [effect.type, name !== "START" && name, ...tasks, state, duration]
    .filter(Boolean)
    .join(" ");
}
