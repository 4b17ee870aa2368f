/**
 * Runs one fleet's commands, and knows what may be reported of its machines.
 *
 * 1. One command runs per name at a time.
 * 2. A name counts as listed from its start order on. A listing can show that a name has gone only
 *    if it began after that name's last command ended.
 * 3. Without a recent, successful listing, nothing is reported as listed or as unlisted.
 * 4. No start begins later than `startSeconds` after its order. By then the master has given the
 *    machine up, and its join token has expired.
 */

import { readFleetReports } from "../../worker/protocol/fleets/fleet-spec.ts";
import {
  FLEET_DEFAULTS,
  type FleetOrders,
  type FleetReport,
  type StartOrder,
} from "../../worker/protocol/fleets/fleets.ts";
import type { Clock } from "../../worker/sdk/clock.ts";
import { formatSpan } from "../../worker/std/readable.ts";
import type { Fleet } from "./file.ts";
import type { Shell } from "./shell.ts";
import { userData } from "./user-data.ts";

export interface Surroundings {
  readonly clock: Clock;
  readonly shell: Shell;
  /** Where new machines reach the cluster. */
  readonly joinUrl: string;
  log(line: string): void;
}

type Verb = "start" | "stop";

/** A name with a command that waits, runs, or has ended too recently for a listing to show it. */
interface Unsettled {
  waiting?:
    | { readonly verb: Verb; readonly order: StartOrder; readonly sinceMs: number }
    | undefined;
  running?: Verb;
  /** `listings`: how many had begun by then. */
  ended?: { readonly verb: Verb; readonly listings: number };
  isListed: boolean;
}

/** For each verb, so that hanging starts cannot keep machines from stopping. */
export const COMMANDS_AT_ONCE = 16;
export const LIST_LIMIT_MS = 60_000;
export const STOP_LIMIT_MS = 300_000;
/** How long the result of `list` is reported while the next one runs. */
export const LISTING_LIFE_MS = 30_000;

export class Provider {
  readonly #fleet: Fleet;
  readonly #around: Surroundings;
  readonly #unsettled = new Map<string, Unsettled>();
  readonly #failed = new Set<string>();
  readonly #processes = new Map<AbortController, keyof Fleet["commands"]>();
  readonly #work = new Set<Promise<void>>();
  /** The verbs that must wait to keep their rate, each with the function that cancels its timer. */
  readonly #pauses = new Map<Verb, () => void>();
  #listing: { readonly names: ReadonlySet<string>; readonly endedMs: number } | undefined;
  #listings = 0;
  #isClosed = false;

  constructor(fleet: Fleet, around: Surroundings) {
    this.#fleet = fleet;
    this.#around = around;
  }

  /** Runs `list`, unless it is still running. */
  async list(): Promise<void> {
    if (this.#running("list") > 0) return;
    const number = ++this.#listings;
    const printed = await this.#run("list", LIST_LIMIT_MS);
    const listed = printed === undefined ? undefined : (printed.match(/\S+/g) ?? []);
    // The master would reject the whole call, which ends the runner.
    const isValid = readFleetReports([{ ...this.#fleet.spec, listed }]).ok;
    if (!isValid) this.#log(`list printed ${listed?.length} names, which is too many`);
    const endedMs = this.#around.clock.now();
    this.#listing = listed && isValid ? { names: new Set(listed), endedMs } : undefined;
    for (const [name, { waiting, running, ended }] of this.#unsettled)
      if (!waiting && !running && ended && ended.listings < number) this.#unsettled.delete(name);
  }

  report(): FleetReport {
    const report = { ...this.#fleet.spec, failed: [...this.#failed] };
    const listing = this.#listing;
    if (!listing || Math.abs(this.#around.clock.now() - listing.endedMs) > LISTING_LIFE_MS)
      return report;
    const assumed = [...this.#unsettled]
      .filter(([name, { isListed }]) => isListed && !listing.names.has(name))
      .map(([name]) => name);
    const listed = [...listing.names, ...assumed];
    return { ...report, listed, ...(assumed.length > 0 && { assumed }) };
  }

  /** Takes the master's response to `report`. */
  obey({ name, failed = [] }: FleetReport, orders: FleetOrders): void {
    for (const machine of failed) this.#failed.delete(machine);
    for (const verb of ["stop", "start"] as const)
      for (const order of orders[verb]) if (order.fleet === name) this.#enqueue(verb, order);
    this.#advance();
  }

  /** Begins no more commands, and kills those that have not ended within `graceMs`. */
  async close(graceMs: number): Promise<void> {
    this.#isClosed = true;
    for (const cancel of this.#pauses.values()) cancel();
    const reason = "was killed, because the runner is stopping";
    for (const [control, verb] of this.#processes) if (verb === "list") control.abort(reason);
    const cancel = this.#around.clock.after(graceMs, () => {
      for (const control of this.#processes.keys()) control.abort(reason);
    });
    await Promise.all(this.#work);
    cancel();
  }

  #enqueue(verb: Verb, order: StartOrder): void {
    const known = this.#unsettled.get(order.name);
    const machine = known ?? { isListed: this.#listing?.names.has(order.name) ?? true };
    this.#unsettled.set(order.name, machine);
    if (verb === "start") machine.isListed = true;
    // A stop is repeated only after a listing. Otherwise, with a slow `list`, each listing would be
    // older than the last stop, and the machine would never count as gone.
    const isRepeat = verb === "stop" && (machine.running ?? machine.ended?.verb) === "stop";
    // A stop replaces a start that has not begun.
    machine.waiting = isRepeat ? undefined : { verb, order, sinceMs: this.#around.clock.now() };
  }

  #advance(): void {
    const nowMs = this.#around.clock.now();
    for (const [name, machine] of this.#unsettled) {
      const { waiting, running } = machine;
      if (this.#isClosed || !waiting || running) continue;
      if (waiting.verb === "start" && nowMs - waiting.sinceMs >= this.#startLimitMs()) {
        this.#log(
          `start of ${name} was skipped, after waiting too long for others; raise startSeconds`,
        );
        this.#failed.add(name);
        machine.waiting = undefined;
        machine.ended = { verb: "start", listings: this.#listings };
        continue;
      }
      if (this.#pauses.has(waiting.verb) || this.#running(waiting.verb) >= COMMANDS_AT_ONCE)
        continue;
      this.#pause(waiting.verb);
      machine.waiting = undefined;
      machine.running = waiting.verb;
      const work = this.#execute(waiting.verb, waiting.order).then(() => {
        this.#work.delete(work);
        machine.running = undefined;
        machine.ended = { verb: waiting.verb, listings: this.#listings };
        this.#advance();
      });
      this.#work.add(work);
    }
  }

  /** Spaces commands evenly, which leaves a provider's burst for their uneven delays. */
  #pause(verb: Verb): void {
    const perSecond = this.#fleet[`${verb}sPerSecond`];
    if (perSecond === undefined) return;
    const cancel = this.#around.clock.after(1_000 / perSecond, () => {
      this.#pauses.delete(verb);
      this.#advance();
    });
    this.#pauses.set(verb, cancel);
  }

  #startLimitMs(): number {
    return (this.#fleet.spec.startSeconds ?? FLEET_DEFAULTS.startSeconds) * 1_000;
  }

  async #execute(verb: Verb, order: StartOrder): Promise<void> {
    this.#log(`${verb === "start" ? "starting" : "stopping"} ${order.name}`);
    const limitMs = verb === "start" ? this.#startLimitMs() : STOP_LIMIT_MS;
    const printed = await this.#run(verb, limitMs, order);
    if (printed === undefined && verb === "start") this.#failed.add(order.name);
  }

  /** Logs a failure, and returns undefined for it. */
  async #run(
    verb: keyof Fleet["commands"],
    limitMs: number,
    order?: StartOrder,
  ): Promise<string | undefined> {
    const { clock, shell, joinUrl } = this.#around;
    const { spec, commands } = this.#fleet;
    const control = new AbortController();
    const cancel = clock.after(limitMs, () =>
      control.abort(`was killed after ${formatSpan(limitMs)}`),
    );
    this.#processes.set(control, verb);
    const isCreation = order && verb === "start" && spec.max !== undefined;
    const result = await shell({
      script: commands[verb],
      variables: { RIMROCK_FLEET: spec.name, ...(order && { RIMROCK_MACHINE: order.name }) },
      userData: isCreation ? userData(order, joinUrl) : undefined,
      isQuery: verb === "list",
      signal: control.signal,
    });
    this.#processes.delete(control);
    cancel();
    if (result.ok) return result.value;
    if (verb === "list" && this.#isClosed) return undefined;
    const { reason, output } = result.error;
    this.#log(`${verb}${order ? ` of ${order.name}` : ""} ${reason}`);
    const shown = order?.token ? output.replaceAll(order.token, "[token]") : output;
    for (const line of shown.split(/[\r\n]+/)) if (line.trim() !== "") this.#log(`  ${line}`);
    return undefined;
  }

  #running(wanted: keyof Fleet["commands"]): number {
    return [...this.#processes.values()].filter((verb) => verb === wanted).length;
  }

  #log(text: string): void {
    this.#around.log(`${this.#fleet.spec.name}: ${text}`);
  }
}
