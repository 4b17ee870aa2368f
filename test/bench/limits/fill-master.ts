/** Teams that subscribe, launch and reserve until the master refuses them. */

import { MemoryCells } from "../../../agent/testing/hosts/cells.ts";
import type { Holdings, TotalName } from "../../../worker/api/totals.ts";
import type { AgentRow } from "../../../worker/core/state/rows.ts";
import type { CellTable } from "../../../worker/durable/store/cells.ts";
import type { StreamId } from "../../../worker/protocol/ids.ts";
import type * as mesos from "../../../worker/protocol/v1/mesos.ts";
import { defined } from "../../../worker/std/assert.ts";
import { times } from "../../frameworks/limits/teams.ts";
import { BusyMaster } from "../scale/busy-master.ts";
import { type Stored, writeDisk } from "./disk-file.ts";

const AGENTS = 2_000;
const TEAMS = times(4, (at) => `team-${at}`);

export function fillMaster(file: string): Holdings {
  const tables = new Set<CellTable>();
  const cells = new MemoryCells();
  cells.onCommit = (writes) => {
    for (const [table] of writes) tables.add(table);
  };
  const master = new BusyMaster(cells);
  master.register(AGENTS, { withKeys: true });
  const { holdings } = master.state.index.usage;
  let turns = 0;
  /** Repeats it, on one agent after the other, until the total no longer grows. */
  const untilFull = (
    name: TotalName,
    size: number,
    grow: (agents: readonly AgentRow[]) => void,
  ): void => {
    for (let before = -1; before < holdings.tally(name).sum; turns += size) {
      before = holdings.tally(name).sum;
      const all = master.state.tables.agent.rows();
      grow(times(size, (at) => defined(all[(turns + at) % AGENTS], "it has registered")));
    }
  };
  for (const team of TEAMS) untilFull("frameworks", 1, () => subscribe(master, team, turns));
  const idOf = (team: string): string => {
    const framework = master.state.tables.framework.rows().find((it) => it.principal === team);
    return defined(framework, "the team has subscribed").id;
  };
  for (const team of TEAMS) {
    untilFull("reservationBytes", 100, (agents) =>
      master.accept(idOf(team), agents, () => reservation(team, turns)),
    );
  }
  // The agents acknowledge the operations with their next task, and those rows go.
  master.launchOn(idOf("team-0"), master.state.tables.agent.rows(), {});
  for (const id of TEAMS.map(idOf)) {
    // Long names stand for executors and operations, which are texts too.
    untilFull("taskBytes", 10, (agents) =>
      master.launchOn(id, agents, { name: String(turns).padEnd(10_000) }),
    );
  }
  for (const id of TEAMS.map(idOf))
    untilFull("tasks", 500, (agents) => master.launchOn(id, agents, {}));
  const entries = [...tables].flatMap((table) =>
    cells.all(table).map(([number, text]): Stored<number> => [table, number, text]),
  );
  writeDisk(file, entries);
  return holdings;
}

function subscribe(master: BusyMaster, principal: string, number: number): void {
  const roles = [
    "web",
    ...times(number % 3 === 0 ? 3 : 2, (at) => `${principal}/r${number}-${at}`),
  ];
  const framework_info: mesos.FrameworkInfo = {
    user: "root",
    name: `framework-${number}`.padEnd(400),
    principal,
    failover_timeout: 1e6,
    roles,
    capabilities: [{ type: "MULTI_ROLE" }, { type: "RESERVATION_REFINEMENT" }],
  };
  const call = {
    type: "SUBSCRIBE",
    subscribe: { framework_info, suppressed_roles: roles },
  } as const;
  master.apply({ type: "SUBSCRIBE", streamId: `stream-${number}` as StreamId, call });
}

function reservation(principal: string, number: number): mesos.OfferOperation {
  const labels = {
    labels: [{ key: "instance", value: `database-${number}.${crypto.randomUUID()}` }],
  };
  const reservations = [{ type: "DYNAMIC", role: "web", principal, labels } as const];
  const resource = (name: string): mesos.Resource => ({
    name,
    type: "SCALAR",
    scalar: { value: 1 },
    reservations,
  });
  return { type: "RESERVE", reserve: { resources: ["mem", "disk"].map(resource) } };
}
