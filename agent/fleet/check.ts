/**
 * Tries a fleet's commands on one machine. It runs the ordinary runner with a changed definition:
 * no role may use the fleet, and `min` is 1 until the machine has joined or failed.
 */

import {
  admitsNoRole,
  FLEET_LIST_LAG_MS,
  FLEET_SYNC_MS,
  type FleetOrders,
  type FleetReport,
  type ListedFleet,
} from "../../worker/protocol/fleets/fleets.ts";
import type { Amounts } from "../../worker/protocol/records/records.ts";
import { quantitiesOf } from "../../worker/resources/quantities.ts";
import { parseResourcesText } from "../../worker/resources/text.ts";
import { fail } from "../../worker/sdk/operation.ts";
import type { Operator } from "../../worker/sdk/operator.ts";
import { assert, defined } from "../../worker/std/assert.ts";
import { formatSpan } from "../../worker/std/readable.ts";
import { err, ok, type Result } from "../../worker/std/result.ts";
import type { Fleet } from "./file.ts";
import { Provider, type Surroundings } from "./provider.ts";
import { serveFleets } from "./runner.ts";
import type { Shell } from "./shell.ts";

export interface CheckOptions extends Surroundings {
  readonly operator: Operator;
  /** Gives up on the machine, and stops it. */
  readonly signal: AbortSignal;
}

export interface CheckedMachine {
  readonly name: string;
  /** From its start order until it was seen to have joined. */
  readonly joinMs: number;
  readonly declared: Amounts;
  readonly actual: Amounts;
  /** The resources of which it has less than declared. */
  readonly lacking: readonly string[];
}

/** `last_sync` may be a minute old while a runner is at work. */
const RUNNER_GONE_MS = 60_000 + 2 * FLEET_SYNC_MS;
const ORDER_LIMIT_MS = 60_000;
const OFF_LIMIT_MS = 600_000;

/** Resolves once the machine is off again. Rejects if it has not joined, or not stopped. */
export async function checkFleet(fleet: Fleet, options: CheckOptions): Promise<CheckedMachine> {
  const { operator } = options;
  const { name } = fleet.spec;
  const before = await listed(operator, name);
  await requireUnused(fleet, before, options);
  if (before && before.state !== "ACTIVE") await operator.fleets.resume(name);
  const trial = new Trial(fleet, options);
  await serveFleets([fleet], {
    ...options,
    shell: trial.shell,
    sync: ([report = fleet.spec]) => trial.sync(report),
    signal: trial.ended.signal,
  }).catch((error: unknown) => {
    if (trial.machine) options.log(`${name}: ${trial.machine.name} may still be on`);
    throw error;
  });
  const hidden = trial.hiddenMachine();
  if (before === undefined || before.state === "DELETING")
    await operator.fleets.remove(name, hidden ? { force: true } : {});
  else {
    // The pause keeps the earlier definition from causing start orders that nobody executes.
    await operator.fleets.pause(name);
    await operator.fleets.sync([{ ...before.spec, listed: [] }]);
    await operator.fleets.resume(name);
  }
  const outcome = defined(trial.outcome, "the trial ends with an outcome");
  if (outcome.ok) return outcome.value;
  const doubt = hidden && `the command list never printed ${hidden}, which may still be on`;
  return fail([outcome.error, doubt].filter(Boolean).join("; "));
}

async function listed(operator: Operator, name: string): Promise<ListedFleet | undefined> {
  return (await operator.fleets.list()).fleets.find(({ spec }) => spec.name === name);
}

async function requireUnused(
  fleet: Fleet,
  known: ListedFleet | undefined,
  options: CheckOptions,
): Promise<void> {
  const { name, machines = [] } = fleet.spec;
  const silentMs = known ? options.clock.now() - Date.parse(known.last_sync) : RUNNER_GONE_MS;
  // The fleet of an earlier check takes a while to disappear.
  const isLeftOver = known?.state === "DELETING" && admitsNoRole(known.spec);
  if (silentMs < RUNNER_GONE_MS && !isLeftOver) {
    const wait = formatSpan(RUNNER_GONE_MS - silentMs);
    fail(`a runner has just served fleet ${name}; stop it, and try again in ${wait} or more`);
  }
  if (known?.state === "PAUSED")
    fail(`fleet ${name} is paused; first run: rimrock fleet resume ${name}`);
  const provider = new Provider(fleet, options);
  await provider.list();
  const names = provider.report().listed ?? fail(`the command list of fleet ${name} failed`);
  // The master would adopt a rack's running machines, and the check would switch them off.
  const on =
    known?.machines.find(({ state }) => state !== "OFF")?.name ??
    machines.find((machine) => names.some((each) => firstLabel(each) === firstLabel(machine)));
  if (on) fail(`machine ${on} is on; a check needs the list of fleet ${name} to print no machine`);
  for (const machine of machines) {
    const text = firstLabel(machine);
    const { agents } = await options.operator.records.search("agents", { text, state: ["ACTIVE"] });
    if (agents.some(({ hostname }) => firstLabel(hostname) === text))
      fail(`the command list does not print ${machine}, although its agent is connected`);
  }
}

function firstLabel(hostname: string): string {
  return hostname.replace(/\..*/, "").toLowerCase();
}

/** Stands between the runner and the master. */
class Trial {
  readonly ended = new AbortController();
  machine: { readonly name: string; readonly orderedMs: number } | undefined;
  outcome: Result<CheckedMachine, string> | undefined;
  readonly #fleet: Fleet;
  readonly #options: CheckOptions;
  /** When the trial began, and later when its outcome became known. */
  #sinceMs: number;
  /** What `list` has printed. The runner's reports also have names that it only assumes. */
  readonly #printed = new Set<string>();
  #joinMs: number | undefined;
  #hasStopped = false;

  constructor(fleet: Fleet, options: CheckOptions) {
    this.#fleet = fleet;
    this.#options = options;
    this.#sinceMs = options.clock.now();
  }

  readonly shell: Shell = async (command) => {
    const result = await this.#options.shell(command);
    if (result.ok && command.isQuery)
      for (const name of result.value.match(/\S+/g) ?? []) this.#printed.add(name.toLowerCase());
    return result;
  };

  /** The name of the machine, if `list` has never printed it. */
  hiddenMachine(): string | undefined {
    const name = this.machine?.name;
    return name && !this.#printed.has(name.toLowerCase()) ? name : undefined;
  }

  async sync(report: FleetReport): Promise<FleetOrders> {
    const { operator, clock, signal } = this.#options;
    if (signal.aborted) this.#conclude(err("the check was interrupted"));
    if (report.failed?.length) this.#conclude(err("the command start failed"));
    // Looking first means that a failed request loses no order.
    const seen = await listed(operator, report.name);
    if (seen && this.machine && !this.outcome) await this.#observe(seen, this.machine);
    const active = seen?.machines.filter(({ state }) => state !== "OFF") ?? [];
    const waitedMs = clock.now() - this.#sinceMs;
    if (!this.machine && waitedMs > ORDER_LIMIT_MS) {
      const whys = seen?.machines.slice(0, 3).map(({ name, why }) => `; ${name}: ${why}`) ?? [];
      this.#conclude(err(`the master started no machine${whys.join("")}`));
    }
    // The master waits for ever for a list to confirm the stop of a machine that it never had.
    const isUnconfirmed =
      this.#hasStopped && this.hiddenMachine() && active.every((it) => it.agent_id);
    if (this.outcome && (active.length === 0 || isUnconfirmed)) {
      this.ended.abort();
      return { start: [], stop: [] };
    }
    if (this.outcome && waitedMs > OFF_LIMIT_MS)
      fail(`the machine has not stopped in ${formatSpan(OFF_LIMIT_MS)}: ${active[0]?.why}`);
    const starting = active.filter(({ state }) => state === "STARTING").map(({ name }) => name);
    const failed = [...new Set([...(report.failed ?? []), ...(this.outcome ? starting : [])])];
    const terms = { roles: [], min: this.outcome ? 0 : 1, ready: 0, idleSeconds: 0 };
    const { start, stop } = await operator.fleets.sync([{ ...report, ...terms, failed }]);
    if (stop.length > 0) this.#hasStopped = true;
    // After a failure, the master may order the next machine in the same response.
    const [order] = this.machine || this.outcome ? [] : start;
    if (order) this.machine = { name: order.name, orderedMs: clock.now() };
    return { start: order ? [order] : [], stop };
  }

  async #observe(seen: ListedFleet, { name, orderedMs }: NonNullable<Trial["machine"]>) {
    const { operator, clock, log } = this.#options;
    const { state, agent_id } = seen.machines.find((each) => each.name === name) ?? {};
    if (state === "STARTING") return;
    if (state !== "ON" || agent_id === undefined) {
      const problems = seen.problems.map(({ message }) => `: ${message}`).join("");
      return this.#conclude(err(`machine ${name} did not join${problems}`));
    }
    const tookMs = clock.now() - orderedMs;
    this.#joinMs ??= tookMs;
    if (this.hiddenMachine()) {
      if (tookMs >= FLEET_LIST_LAG_MS)
        this.#conclude(err("the commands list and stop cannot be trusted"));
      return;
    }
    const { agents } = await operator.records.search("agents", { text: agent_id });
    const actual = agents.find(({ id }) => id === agent_id)?.total;
    if (!actual) return this.#conclude(err(`the agent of machine ${name} has left`));
    log(`${seen.spec.name}: ${name} has joined`);
    const resources = parseResourcesText(this.#fleet.spec.resources);
    assert(resources.ok, "the master has accepted the resources");
    const declared = Object.fromEntries(
      Object.entries(quantitiesOf(resources.value)).map(([kind, amount]) => [kind, amount / 1_000]),
    );
    const lacking = Object.keys(declared).filter(
      (kind) => (actual[kind] ?? 0) < (declared[kind] ?? 0),
    );
    this.#conclude(ok({ name, joinMs: this.#joinMs, declared, actual, lacking }));
  }

  #conclude(outcome: Result<CheckedMachine, string>): void {
    if (this.outcome) return;
    this.outcome = outcome;
    this.#sinceMs = this.#options.clock.now();
  }
}
