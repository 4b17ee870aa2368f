/** Searches the frameworks, including the removed ones that the archive has. */

import { sightOf } from "../../../api/authorizer.ts";
import type { Sight } from "../../../api/rights/actions.ts";
import { seesFramework } from "../../../api/rights/seen-records.ts";
import { isRegistered } from "../../../core/facts/agent.ts";
import { frameworkInfo } from "../../../core/facts/framework.ts";
import { dominantShare } from "../../../core/facts/role.ts";
import { agentRef } from "../../../core/records/agent.ts";
import { frameworkRecord } from "../../../core/records/framework.ts";
import { labelsOf } from "../../../core/records/task.ts";
import type { AnyFramework, Client, TaskRow } from "../../../core/state/rows.ts";
import type { MasterState } from "../../../core/state/state.ts";
import type { ListFilter } from "../../../protocol/records/lists.ts";
import { type FrameworkRecord, timeOf } from "../../../protocol/records/records.ts";
import { mayUse } from "../../../resources/roles.ts";
import { spareAsCpus } from "../../../resources/spare.ts";
import { ok } from "../../../std/result.ts";
import { eventsIn, type Pack } from "../archive/shelves.ts";
import type { QueryContext, Querying } from "../query.ts";
import { type Held, heldBy, heldFields, Tally, tallyOf, visitRows } from "./holdings.ts";
import {
  archivedTie,
  commonSorts,
  type FoundList,
  type List,
  type ListEntry,
  type ListQuery,
  pairsTest,
} from "./list.ts";
import { searchList } from "./search.ts";

interface FrameworkEntry extends ListEntry {
  readonly record: FrameworkRecord;
  /** Undefined if only the archive knows it. */
  readonly row: AnyFramework | undefined;
  readonly held: Held;
}

type FrameworkList = List<"frameworks", FrameworkEntry>;

export function* searchFrameworks(
  { state, principal, followers }: QueryContext,
  query: ListQuery<"frameworks">,
): Querying<FoundList> {
  const packs = yield* followers.archive.read(["removedFrameworks"]);
  const { framework, completedFramework, agent } = state.tables;
  const sees = sightOf(principal);
  const rows = [...framework.rows(), ...completedFramework.rows()];
  const heldOf = yield* heldBy("frameworkId", state, sees);
  const tally = new Tally();
  yield* visitRows(
    agent.rows(),
    (row) => isRegistered(row) && tally.add({ agentId: row.id, resources: row.total }),
  );
  const total = spareAsCpus(tally.amounts());
  const shareOf = ({ held }: FrameworkEntry) =>
    dominantShare(spareAsCpus(tallyOf(held.allocated.concat(held.offers)).amounts()), total);
  const list: FrameworkList = {
    batches: entriesOf(rows, packs, heldOf),
    tests: testsOf(state, query.filter, sees),
    groups: { ...groups, lost: ({ id }) => followers.alerts.lossOf(id) !== undefined },
    sorts: {
      ...sorts,
      share: (entry) => shareOf(entry).share,
      last_offer: (entry) => lastOfferMs(state, entry) ?? 0,
    },
    hasWord: ({ record: { user, principal = "", hostname = "", roles } }, word) =>
      [user, principal, hostname, ...roles].some((text) => word.test(text)),
    recorder: (entry) => () => {
      const { share, dominant } = shareOf(entry);
      const offerMs = lastOfferMs(state, entry);
      return {
        ...entry.record,
        ...heldFields(entry.held, query.fields),
        filters: Object.fromEntries(
          clientsOf(entry).map((client) => [client.role, state.filters.agentCountOf(client)]),
        ),
        share,
        dominant_resource: dominant,
        last_offer: offerMs === undefined ? undefined : timeOf(offerMs),
        lost: followers.alerts.lossOf(entry.id),
      };
    },
  };
  return ok(yield* searchList(list, query));
}

/** Each id once, as it was last. */
function* entriesOf(
  rows: readonly AnyFramework[],
  packs: readonly Pack[],
  heldOf: (id: string) => Held,
): FrameworkList["batches"] {
  const listed = new Set<string>();
  const entryOf = (record: FrameworkRecord, tie: number, row?: AnyFramework): FrameworkEntry[] => {
    const { id, name, state, since } = record;
    if (listed.has(id)) return [];
    listed.add(id);
    return [{ id, name, state, sinceMs: Date.parse(since), tie, record, row, held: heldOf(id) }];
  };
  for (const row of rows)
    yield entryOf(frameworkRecord(row), "frameworkSeq" in row ? row.frameworkSeq : row.seq, row);
  for (const { lines, first, count } of packs.toReversed()) {
    const events = yield* eventsIn<"framework">(lines().toReversed());
    yield events.flatMap(({ framework }, at) =>
      entryOf(framework, archivedTie(first + count - 1 - at)),
    );
  }
}

const groups: Omit<FrameworkList["groups"], "lost"> = {
  live: ({ state }) => state !== "REMOVED",
  away: ({ state }) => state === "DISCONNECTED" || state === "RECOVERED",
  ended: ({ state }) => state === "REMOVED",
};

const sorts: Omit<FrameworkList["sorts"], "share" | "last_offer"> = {
  ...commonSorts,
  registered: ({ record }) => Date.parse(record.registered),
  tasks: ({ held }) => held.tasks.length,
  offers: ({ held }) => held.offers.length,
  allocated: ({ held }, name) => tallyOf(held.allocated).thousandths(name),
  offered: ({ held }, name) => tallyOf(held.offers).thousandths(name),
};

function clientsOf({ row }: FrameworkEntry): readonly Client[] {
  return row && "roles" in row ? row.roles.map((role) => ({ frameworkId: row.id, role })) : [];
}

function lastOfferMs({ lastOffers }: MasterState, entry: FrameworkEntry): number | undefined {
  const times = clientsOf(entry).flatMap(
    ({ frameworkId, role }) => lastOffers.lastMs(frameworkId, role) ?? [],
  );
  return times.sort((a, b) => a - b).at(-1);
}

function testsOf(
  state: MasterState,
  { framework, agent, role, label }: ListFilter,
  sees: Sight | undefined,
): FrameworkList["tests"] {
  const hasLabels = label && pairsTest(label);
  const isOnAgent = ({ agentId }: TaskRow): boolean =>
    agentId === agent || agentRef(state, agentId).hostname === agent;
  return [
    framework && (({ id, name }) => id === framework || name === framework),
    role && (({ record }) => record.roles.some((own) => mayUse(own, role))),
    sees && (({ record }) => seesFramework(sees, record)),
    hasLabels && (({ row }) => hasLabels(row && labelsOf(frameworkInfo(row)))),
    agent && (({ held }) => held.tasks.some(isOnAgent)),
  ];
}
