/** The endpoints of backups. An import and a restore end in a restart of the master's object. */

import { credentialErrors } from "../../api/access-errors.ts";
import { messageAnswer } from "../../api/answer.ts";
import { backupErrors } from "../../api/backup-errors.ts";
import { type BuiltInName, builtInNames } from "../../api/built-ins.ts";
import type { Checked } from "../../api/request.ts";
import { randomHex } from "../../auth/keys.ts";
import { sealSecret } from "../../auth/sealing.ts";
import { readLine } from "../../backup/file.ts";
import { type SealedTable, sealedName, sealedTables } from "../../core/state/secret-rows.ts";
import type { Renewal } from "../../ports/backup.ts";
import { ObjectOlder } from "../../ports/ports.ts";
import type * as rimrock from "../../protocol/rimrock/operator.ts";
import { decodeBase64 } from "../../protocol/wire/base64.ts";
import { err, ok } from "../../std/result.ts";
import type { EdgeContext } from "../context.ts";
import {
  type ContextOf,
  EMPTY,
  encodedAs,
  type Handlers,
  type Outcome,
  type Reply,
  readBody,
  withBody,
} from "../handler.ts";
import { rescueOutbox } from "../history-database.ts";
import { exportCluster } from "./export.ts";

/** How far the platform's point-in-time recovery reaches. */
const RECOVERY_DAYS = 30;

export const backupRoutes = {
  "POST /export": exportCluster,
  "POST /import": importLine,
  "POST /restore": withBody(restoreCluster),
} satisfies Partial<Handlers>;

/** One line per request, because the platform bounds a request's length and its CPU time. */
async function importLine(context: ContextOf<"POST /import">): Promise<Reply<"POST /import">> {
  const asked = await readBody(context);
  // The decoder's message may quote the key.
  if (!asked.ok) {
    const form = 'Send JSON like {"line":"…","previous":"…"}.';
    return asked.error.status === 400 ? backupErrors.BACKUP_CALL_INVALID(form) : asked.error;
  }
  const { line, previous = "", key } = asked.value;
  const read = await readLine(line, { previous, key });
  if (!read.ok) return backupErrors.BACKUP_REFUSED(read.error);
  const { part, digest } = read.value;
  const records: unknown[] = [];
  for (const record of part.type === "RECORDS" ? part.records : []) {
    const stored = isSecret(record) ? await sealed(context, record) : ok(record);
    if (!stored.ok) return stored.error;
    records.push(stored.value);
  }
  const staged = await context.var.cluster.master.stage({
    previous,
    digest,
    records: JSON.stringify(records.filter((record) => builtInOf(record) === undefined)),
  });
  if (!staged.ok) return staged.error;
  for (const name of builtInNames) {
    const framework = context.var.cluster.framework(name);
    const own = records.filter((record) => builtInOf(record) === name);
    if (part.type === "HEADER") await framework.stage();
    if (own.length > 0) await framework.stage({ digest, records: JSON.stringify(own) });
    if (part.type === "END" && !(await framework.checkStaged()))
      return backupErrors.BACKUP_REFUSED(
        `the cluster's ${name} cannot be loaded; see the master's log for the cause`,
      );
  }
  return part.type === "END" ? renew(context, { type: "IMPORT", digest }) : EMPTY;
}

function builtInOf(record: unknown): BuiltInName | undefined {
  return builtInNames.find((name) => name === Reflect.get(Object(record), "builtIn"));
}

interface SecretRecord {
  readonly table: SealedTable;
  readonly row?: { readonly name?: unknown };
  readonly value?: unknown;
}

function isSecret(record: unknown): record is SecretRecord {
  return (
    typeof record === "object" &&
    record !== null &&
    "table" in record &&
    sealedTables.some((table) => table === record.table)
  );
}

async function sealed(
  { var: { keys, entry } }: EdgeContext,
  { table, row, value }: SecretRecord,
): Promise<Checked<unknown>> {
  if (!keys.hasSecret) return err(credentialErrors.NO_SIGNING_KEY());
  const bytes = typeof value === "string" ? decodeBase64(value) : undefined;
  if (!bytes?.ok || typeof row?.name !== "string")
    return err(backupErrors.BACKUP_REFUSED("a secret lacks its name or value"));
  const place = { clusterId: entry.id, name: sealedName(table, row.name) };
  return ok({
    table,
    row: { ...row, sealed: await sealSecret(keys, place, bytes.value) },
  });
}

async function restoreCluster(
  context: ContextOf<"POST /restore">,
  { to, undo = false }: rimrock.Restore,
): Promise<Reply<"POST /restore">> {
  if (undo === (to !== undefined))
    return backupErrors.BACKUP_CALL_INVALID('Send {"to":SECONDS} or {"undo":true}.');
  if (to === undefined) return renew(context, { type: "UNDO_RESTORE" });
  const toMs = Math.round(to * 1_000);
  const earliestMs = Math.max(
    Date.now() - RECOVERY_DAYS * 86_400_000,
    context.var.entry.createdMs ?? 0,
  );
  if (toMs >= earliestMs && toMs <= Date.now()) return renew(context, { type: "RESTORE", toMs });
  return backupErrors.BACKUP_CALL_INVALID(
    `Specify a time between ${new Date(earliestMs).toISOString()} and now. A cluster can be ` +
      `restored to at most ${RECOVERY_DAYS} days ago, and not to before it was created.`,
  );
}

async function renew(context: EdgeContext, renewal: Renewal): Promise<Outcome<rimrock.Census>> {
  const { cluster, principal, entry } = context.var;
  const { master } = cluster;
  // An import keeps the log.
  if (renewal.type !== "IMPORT") await rescueOutbox(context, entry.id);
  const life = randomHex(8);
  try {
    const begun = await master.renew(principal, life, renewal);
    if (!begun.ok) return begun.error;
  } catch (error) {
    // The restart fails the call. Only the next instance knows how far it got.
    if (error instanceof ObjectOlder) throw error;
  }
  // The first call may still reach the instance that is ending.
  const census = await master.census(life).catch(() => master.census(life));
  if (!census.ok) return census.error;
  for (const name of builtInNames)
    await cluster.framework(name).renewed(renewal.type === "IMPORT" ? "IMPORT" : "RESTORE");
  return encodedAs<rimrock.Census>(messageAnswer("rimrock.operator.Census", census.value));
}
