/** Stores the lists `keep` and `every_agent` of a REQUEST. `claim/kept.ts` acts on them. */

import type { FrameworkId } from "../../protocol/ids.ts";
import type { Row, Table } from "../../std/table.ts";
import { type MasterState, newSeq } from "../state/state.ts";
import { claimKey, keyOf } from "../state/tables.ts";
import type { Turn } from "../state/turn.ts";
import type { Asked } from "./validate.ts";

export function replaceKeeping({ state }: Turn, frameworkId: FrameworkId, asked: Asked): void {
  const { tables, index } = state;
  const replace = <R extends Row & { readonly id: string }>(
    table: Table<R>,
    known: readonly R[],
    rows: readonly R[],
  ): void => {
    const ids = new Set(rows.map(({ id }) => id));
    for (const { id } of known) if (!ids.has(id)) table.delete(claimKey(frameworkId, id));
    for (const row of rows) {
      const old = table.get(claimKey(frameworkId, row.id));
      if (old === undefined || !isSameRow(old, { ...row, seq: old.seq }))
        table.put({ ...row, seq: old?.seq ?? newSeq(state) });
    }
  };
  const own = { seq: 0, frameworkId };
  const keeps = asked.keeps.map((it) => ({ ...own, ...it }));
  const everyAgent = asked.everyAgent.map((it) => ({ ...own, ...it, position: 0, createdMs: 0 }));
  replace(tables.keep, index.keepsOfFramework(frameworkId), keeps);
  replace(tables.everyAgent, index.everyAgentOfFramework(frameworkId), everyAgent);
  for (const row of index.keptOfFramework(frameworkId))
    if (row.stage.state === "GRACE" && row.stage.isKnown)
      tables.kept.put({ ...row, stage: { state: "REQUESTED" } });
}

/** Drops what is not in these roles. */
export function dropKeeping(
  { tables, index }: MasterState,
  id: FrameworkId,
  roles: readonly string[],
): void {
  const isLeft = ({ role }: { readonly role: string }): boolean => !roles.includes(role);
  for (const row of index.keepsOfFramework(id).filter(isLeft)) tables.keep.delete(keyOf.keep(row));
  for (const row of index.keptOfFramework(id).filter(isLeft)) tables.kept.delete(keyOf.kept(row));
  for (const row of index.everyAgentOfFramework(id).filter(isLeft))
    tables.everyAgent.delete(keyOf.everyAgent(row));
}

/** Compares field by field, because a stored row may have them in another order. */
export function isSameRow<R extends Row>(a: R, b: R): boolean {
  const text = (row: R): string =>
    JSON.stringify(
      Object.entries(row)
        .filter(([, value]) => value !== undefined)
        .sort(([x], [y]) => (x < y ? -1 : 1)),
    );
  return text(a) === text(b);
}
