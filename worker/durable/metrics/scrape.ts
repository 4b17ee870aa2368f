/** The master's part of a scrape: its own series, and whom else the edge has to ask. */

import type { BuiltInName } from "../../api/built-ins.ts";
import { Exposition } from "../../api/metrics/exposition.ts";
import { sees } from "../../api/permission.ts";
import { isRoleSeen } from "../../api/rights/seen-roles.ts";
import { isOff } from "../../core/facts/parked.ts";
import { TaskTally } from "../../core/metrics/frameworks.ts";
import { RoleSums } from "../../core/metrics/roles.ts";
import { stateSeenBy } from "../../core/operator/sight.ts";
import { shareReportsOf } from "../../core/share/report.ts";
import type { AgentRow } from "../../core/state/rows.ts";
import type { Visitor } from "../../ports/built-in.ts";
import { eachInSteps } from "../../std/each-in-steps.ts";
import { ok } from "../../std/result.ts";
import type { Reading } from "../reads.ts";
import type { QueryContext, Querying } from "../records/query.ts";
import { addClaimSeries, waitingByRole } from "./claim-series.ts";
import { addClusterSeries } from "./cluster-series.ts";
import { addHostSeries } from "./host-series.ts";
import { addFrameworkSeries, addResourceSeries, omitted } from "./share-series.ts";

/** Each agent asked makes two requests to its relay, which serves about 1,000 a second. */
const AGENTS_PER_SCRAPE = 500;
const SHARDS_PER_RELAY = 4;

export type Shard = "master" | number;

export interface ScrapedAgent extends Pick<AgentRow, "id" | "hostname" | "relayId"> {
  /** It is unreachable or was stopped, so waiting for it is pointless. */
  readonly isAway: boolean;
}

interface Scrape {
  readonly text: string;
  readonly agents: readonly ScrapedAgent[];
  /** Tasks that wait, apart from those of runs. Absent in a shard of agents. */
  readonly waiting?: readonly (readonly [role: string, count: number])[];
  /** Those in use, and the caller with its rights. Absent in a shard of agents. */
  readonly builtIns?: { readonly names: readonly BuiltInName[]; readonly caller: Visitor };
}

/** Without a shard: the master, and as many agents as one scrape may ask. */
export function* scrape(
  reading: QueryContext,
  { shard }: { readonly shard?: Shard },
): Querying<Scrape> {
  const exposition = new Exposition();
  const rows = shard === "master" ? [] : reading.state.tables.agent.rows();
  if (typeof shard !== "number") yield* addMasterSeries(exposition, reading);
  const present: ScrapedAgent[] = [];
  const away: ScrapedAgent[] = [];
  yield* eachInSteps(rows, (row) => {
    if (shard !== undefined && shardOf(row) !== shard) return;
    // `rimrock_agent_up 0` would raise an alert.
    if (isOff(row)) return;
    const { id, hostname, relayId, connection } = row;
    const isAway = connection.state === "UNREACHABLE" || connection.standing?.state === "LEFT";
    (isAway ? away : present).push({ id, hostname, relayId, isAway });
  });
  const agents = present.concat(away);
  if (shard === undefined)
    exposition.add(omitted, agents.splice(AGENTS_PER_SCRAPE).length, { kind: "agents" });
  if (typeof shard === "number") return ok({ text: exposition.text(), agents });
  const names = reading.state.tables.builtIn.rows().map(({ name }) => name);
  const { state, principal: caller } = reading;
  const sight = stateSeenBy(state, caller, sees("VIEW_FRAMEWORK")).sees;
  const waiting = waitingByRole(state).filter(([role]) => isRoleSeen(sight, role));
  return ok({ text: exposition.text(), agents, waiting, builtIns: { names, caller } });
}

/** Together they cover the master and each agent once. */
export function* listShards({ state }: Reading): Querying<readonly Shard[]> {
  const shards = new Set<Shard>(["master"]);
  yield* eachInSteps(state.tables.agent.rows(), (row) => shards.add(shardOf(row)));
  return ok([...shards]);
}

/** An agent keeps its shard as the cluster grows, and a shard needs only one relay. */
function shardOf({ id, relayId }: AgentRow): number {
  return (serialOf(relayId) - 1) * SHARDS_PER_RELAY + (serialOf(id) % SHARDS_PER_RELAY);
}

/** The ids of agents and relays end in a serial number. */
function serialOf(id: string): number {
  return Number(/\d*$/.exec(id.slice(-6))?.[0]);
}

function* addMasterSeries(into: Exposition, reading: QueryContext): Generator<undefined, void> {
  const { state, principal } = reading;
  const seen = stateSeenBy(state, principal, sees("VIEW_FRAMEWORK"));
  const frameworks = seen.tables.framework.rows();
  const [sums, tally] = [new RoleSums(state, seen), new TaskTally()];
  addHostSeries(into, reading);
  yield* addClusterSeries(into, reading, tally);
  yield* addClaimSeries(into, reading);
  yield* sums.addUp();
  const outOfService = reading.followers.series.levels.unavailable.rates();
  yield* addResourceSeries(into, sums, outOfService, shareReportsOf(state, reading.nowMs));
  yield* addFrameworkSeries(into, frameworks, { sums, tally });
}
