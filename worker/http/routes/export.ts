/** Makes a backup file of the master's records, as fast as its reader takes it. */

import { DONE } from "../../api/answer.ts";
import { backupErrors } from "../../api/backup-errors.ts";
import { builtInNames } from "../../api/built-ins.ts";
import { openSecret } from "../../auth/sealing.ts";
import { BACKUP_VERSION, type Header, KEY_BYTES, type Part, writeLine } from "../../backup/file.ts";
import { linesOf } from "../../backup/lines.ts";
import type { Rows } from "../../core/state/rows.ts";
import { type SealedTable, sealedName, sealedTables } from "../../core/state/secret-rows.ts";
import { EXPORT_END } from "../../ports/built-in.ts";
import { encodeBase64 } from "../../protocol/wire/base64.ts";
import type { EdgeAnswer, EdgeContext } from "../context.ts";
import { type ContextOf, readBody } from "../handler.ts";
import { changeRimrock, longAnswer } from "./master-api.ts";

/** In characters. An import sends one part per request. */
const PART_LENGTH = 512 * 1024;

export async function exportCluster(context: ContextOf<"POST /export">): Promise<EdgeAnswer> {
  const asked = await readBody(context);
  const { key, salt } = asked.ok ? asked.value : {};
  // The decoder's message may quote the key.
  if (!asked.ok || key?.length !== (salt === undefined ? undefined : KEY_BYTES)) {
    return backupErrors.BACKUP_CALL_INVALID(`Send {}, or a salt and a key of ${KEY_BYTES} bytes.`);
  }
  const type = key === undefined ? "EXPORT" : "EXPORT_SECRETS";
  const audited = await changeRimrock(context, { type });
  if (audited !== DONE) return audited;
  const { cluster, principal, entry } = context.var;
  const records = longAnswer(await cluster.master.readExport(principal, type));
  if (!(records instanceof Response) || records.body === null) return records;
  const created = new Date().toISOString();
  const header: Header = {
    type: "HEADER",
    version: BACKUP_VERSION,
    cluster: entry.name,
    created,
    salt,
  };
  const headers = { "Content-Type": "application/x-ndjson", "Cache-Control": "no-store" };
  return new Response(fileOf(partsOf(context, header, records.body), key), { headers });
}

/** If the records break off, the file gets no end, and no import accepts it. */
async function* partsOf(
  context: EdgeContext,
  header: Header,
  body: AsyncIterable<Uint8Array>,
): AsyncGenerator<string, void> {
  const unopened: string[] = [];
  let records: string | undefined;
  for await (const line of recordLines(context, header, body)) {
    // Within the loop, so that a reader that leaves after the header cancels the master's read.
    if (records === undefined) yield JSON.stringify(header);
    records ??= "";
    if (records !== "" && (line === EXPORT_END || records.length + line.length > PART_LENGTH)) {
      yield `{"type":"RECORDS","records":[${records}]}`;
      records = "";
    }
    if (line === EXPORT_END) yield JSON.stringify({ type: "END", unopened } satisfies Part);
    else {
      const record = sealedTables.some((table) => line.startsWith(`{"table":"${table}"`))
        ? await opened(context, line, unopened)
        : line;
      if (record !== undefined) records += `${records && ","}${record}`;
    }
  }
}

/** The master's records, then those of the built-in frameworks. */
async function* recordLines(
  { var: { cluster } }: EdgeContext,
  { salt }: Header,
  ofMaster: AsyncIterable<Uint8Array>,
): AsyncGenerator<string, void> {
  if (!(yield* linesBeforeEnd(ofMaster))) return;
  for (const name of builtInNames) {
    const { body } = await cluster
      .framework(name)
      .request({ type: "EXPORT", hasSecrets: salt !== undefined });
    if (body === null || !(yield* linesBeforeEnd(body))) return;
  }
  yield EXPORT_END;
}

/** Returns whether the end came. */
async function* linesBeforeEnd(body: AsyncIterable<Uint8Array>): AsyncGenerator<string, boolean> {
  let hasEnded = false;
  for await (const line of linesOf(body)) {
    hasEnded = line === EXPORT_END;
    if (!hasEnded) yield line;
  }
  return hasEnded;
}

/** Only this cluster's key opens a secret, so the file holds its value, under the file's key. */
async function opened(
  { var: { keys, entry } }: EdgeContext,
  line: string,
  unopened: string[],
): Promise<string | undefined> {
  const { table, row: stored }: { table: SealedTable; row: Rows[SealedTable] } = JSON.parse(line);
  const { sealed, ...row } = stored;
  const name = sealedName(table, row.name);
  const secret = await openSecret(keys, { clusterId: entry.id, name }, sealed);
  if (secret === undefined) unopened.push(name);
  return secret && JSON.stringify({ table, row, value: encodeBase64(secret.value) });
}

function fileOf(
  parts: AsyncGenerator<string, void>,
  key: Uint8Array | undefined,
): ReadableStream<Uint8Array> {
  let previous = "";
  return new ReadableStream({
    pull: async (controller) => {
      const { done, value } = await parts.next();
      if (done) return controller.close();
      const { line, digest } = await writeLine(value, { previous, key });
      previous = digest;
      controller.enqueue(new TextEncoder().encode(`${line}\n`));
    },
    cancel: async () => void (await parts.return()),
  });
}
