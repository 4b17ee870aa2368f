/** The calls that set, list, remove and reseal secrets. Values arrive and leave sealed. */

import { principalProblem, rolesProblem } from "../../../api/identity.ts";
import type { CallError } from "../../../api/master-errors.ts";
import type * as rimrock from "../../../protocol/rimrock/operator.ts";
import { isTerminal } from "../../../protocol/task-state.ts";
import {
  OLD_VALUES_KEPT,
  SECRET_NAME,
  SECRET_NAME_RULE,
  SECRET_SET,
  SECRETS_PER_CLUSTER,
  splitVersion,
} from "../../../protocol/tasks/secrets.ts";
import { quoted } from "../../../protocol/wire/decode-error.ts";
import { defined } from "../../../std/assert.ts";
import { err, ok, type Result } from "../../../std/result.ts";
import { runsServices } from "../../facts/framework.ts";
import {
  isOldValue,
  oldValuesOf,
  REMOVED_NAMES_KEPT,
  type SecretRow,
  sealedName,
  sealedTables,
} from "../../state/secret-rows.ts";
import { type MasterState, newSeq } from "../../state/state.ts";
import { carryOut, refuse, sendEvent, type Turn } from "../../state/turn.ts";
import { rowOf } from "../../task/secrets.ts";
import type { RimrockReading } from "./reads.ts";

/** The rows stay in memory, and one call reseals them all. */
export const MEGABYTES_MAX = 4;
const PRINCIPALS_MAX = 100;

/** Without a value, it changes only who may use the secret. */
export function setSecret(turn: Turn, { set_secret: asked = { name: "" } }: rimrock.Call): void {
  carryOut(turn, changedRows(turn, asked), (rows) => {
    const { secret } = turn.state.tables;
    for (const old of oldValuesOf(secret.rows(), asked.name))
      if (!rows.includes(old)) secret.delete(old.name);
    for (const row of rows.filter((it) => it !== secret.get(it.name)))
      secret.put({ ...row, seq: secret.get(row.name)?.seq ?? newSeq(turn.state) });
    const executor_id = { value: SECRET_SET + asked.name };
    const message = { agent_id: { value: "" }, executor_id, data: new Uint8Array() };
    for (const framework of turn.state.tables.framework.rows().filter(runsServices))
      sendEvent(turn, framework, { type: "MESSAGE", message });
  });
}

type NewRow = Omit<SecretRow, "seq">;

/** The secret, and the old values that it then has. */
function changedRows(
  { state, nowMs, principal }: Turn,
  asked: rimrock.SetSecret,
): Result<readonly NewRow[], CallError> {
  const { name, sealed } = asked;
  if (!SECRET_NAME.test(name)) return err({ code: "SECRET_INVALID", problem: SECRET_NAME_RULE });
  const old = state.tables.secret.get(name);
  const update = {
    version: (old?.version ?? removedVersion(state, name)) + 1,
    ...(old && asked.keep_old && { firstVersion: old.version + 1 }),
    updatedMs: nowMs,
    ...(principal.value && { updatedBy: principal.value }),
  };
  const content = sealed === undefined ? old : { name, sealed, ...update };
  if (content === undefined) return err({ code: "SECRET_NOT_FOUND" });
  const users = changedUsers(old ?? {}, asked);
  if (!users.ok) return err({ code: "SECRET_INVALID", problem: users.error });
  const rows = [{ ...content, ...users.value }, ...oldValuesAfter(state, asked)];
  const all = [
    ...rows,
    ...state.tables.secret.rows().filter((it) => splitVersion(it.name).name !== name),
  ];
  const length = all.reduce((sum, each) => sum + lengthOf(each), 0);
  if (all.length <= SECRETS_PER_CLUSTER && length <= MEGABYTES_MAX * 1024 ** 2) return ok(rows);
  return err({ code: "TOO_MANY_SECRETS", most: SECRETS_PER_CLUSTER, megabytes: MEGABYTES_MAX });
}

/** A value that is set without `keep_old` may replace a leaked one, so no old value survives it. */
function oldValuesAfter({ tables }: MasterState, asked: rimrock.SetSecret): readonly NewRow[] {
  const { name, sealed, keep_old } = asked;
  const [current, olds] = [tables.secret.get(name), oldValuesOf(tables.secret.rows(), name)];
  if (sealed === undefined) return olds;
  if (!keep_old || current === undefined) return [];
  const replaced = { ...current, name: `${name}@${current.version}` };
  if (olds.length < OLD_VALUES_KEPT) return [...olds, replaced];
  // After many updates that were rolled back, the oldest value is the one that matters.
  const references = tables.task
    .rows()
    .flatMap(({ state, secretUse }) => (isTerminal(state) ? [] : (secretUse?.names ?? [])));
  const used = new Set([...new Set(references)].map((it) => rowOf(tables, it)));
  const dropped = olds.find((it) => !used.has(it)) ?? olds[0];
  return [...olds.filter((it) => it !== dropped), replaced];
}

/** Base64 takes four characters for three bytes. */
function lengthOf({ sealed, roles, principals }: NewRow): number {
  return (sealed.length * 3) / 4 + [...roles, ...principals].join().length;
}

/** Denying what is not listed is an error: a pattern or a role may still allow it. */
function changedUsers(
  old: rimrock.SecretUsers,
  { allow, deny }: rimrock.SetSecret,
): Result<Required<rimrock.SecretUsers>, string> {
  const users = { roles: new Set(old.roles), principals: new Set(old.principals) };
  for (const list of ["roles", "principals"] as const) {
    for (const each of allow?.[list] ?? []) users[list].add(each);
    for (const each of new Set(deny?.[list])) {
      if (!users[list].delete(each))
        return err(
          `'${quoted(each)}' is not among the secret's ${list}; see \`rimrock secret list\`.`,
        );
    }
  }
  const [roles, principals] = [[...users.roles], [...users.principals]];
  if (principals.length > PRINCIPALS_MAX)
    return err(
      `Specify at most ${PRINCIPALS_MAX} principals. A pattern such as 'ci-*' matches many.`,
    );
  const problem = rolesProblem(roles) ?? principals.map(principalProblem).find(Boolean);
  return problem === undefined ? ok({ roles, principals }) : err(problem);
}

export function removeSecret(turn: Turn, { remove_secret: asked }: rimrock.Call): void {
  const { secret } = turn.state.tables;
  const row = secret.get(asked?.name ?? "");
  if (row === undefined || isOldValue(row)) refuse(turn, { code: "SECRET_NOT_FOUND" });
  else
    carryOut(turn, ok([row, ...oldValuesOf(secret.rows(), row.name)]), (rows) => {
      for (const { name } of rows) secret.delete(name);
      noteRemoval(turn.state, row);
    });
}

function noteRemoval({ tables }: MasterState, { name, version }: SecretRow): void {
  const row = defined(tables.cluster.get("cluster"), "the cluster has its row");
  const { last: before = [], floor = 0 } = row.removedSecrets ?? {};
  const last = [...before.filter((it) => it.name !== name), { name, version }];
  const dropped = last.length > REMOVED_NAMES_KEPT ? last.shift() : undefined;
  const removedSecrets = { last, floor: Math.max(floor, dropped?.version ?? 0) };
  tables.cluster.put({ ...row, removedSecrets });
}

function removedVersion({ tables }: MasterState, name: string): number {
  const { last = [], floor = 0 } = tables.cluster.get("cluster")?.removedSecrets ?? {};
  return last.find((it) => it.name === name)?.version ?? floor;
}

/** Skips a secret that was set or removed since the edge read it. */
export function resealSecrets(turn: Turn, { reseal_secrets: asked }: rimrock.Call): void {
  const { secret, hook } = turn.state.tables;
  const hooks = new Map(hook.rows().map((row) => [sealedName("hook", row.name), row]));
  carryOut(turn, ok(asked?.secrets ?? []), (secrets) => {
    for (const { name, sealed, replaces } of secrets) {
      const row = secret.get(name);
      if (row !== undefined && row.sealed === replaces) secret.put({ ...row, sealed });
      const hookRow = hooks.get(name);
      if (hookRow !== undefined && hookRow.sealed === replaces) hook.put({ ...hookRow, sealed });
    }
  });
}

export function* getSecrets({ tables }: MasterState): RimrockReading {
  const olds = tables.secret.rows().filter(isOldValue);
  const secrets = tables.secret
    .rows()
    .filter((it) => !isOldValue(it))
    .map(({ name, version, updatedMs, updatedBy, roles, principals }) => ({
      name,
      version,
      updated: updatedMs / 1_000,
      updated_by: updatedBy,
      users: { roles, principals },
      old_versions: oldValuesOf(olds, name).map((it) => it.version),
    }));
  yield;
  return ok({ secrets: { secrets: secrets.sort((a, b) => (a.name < b.name ? -1 : 1)) } });
}

/** Only for the edge, which reseals them: no endpoint returns this answer. */
export function* getSealedSecrets({ tables }: MasterState): RimrockReading {
  const secrets = sealedTables.flatMap((table) =>
    tables[table].rows().map(({ name, sealed }) => ({ name: sealedName(table, name), sealed })),
  );
  yield;
  return ok({ sealed_secrets: { secrets } });
}
