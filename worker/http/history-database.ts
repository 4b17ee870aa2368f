/** The edge's use of the history database. */
import { historyErrors } from "../api/history-errors.ts";
import type { Checked } from "../api/request.ts";
import type { HistoryDatabase, Outcome } from "../history/database.ts";
import type { HistoryReach } from "../protocol/records/history.ts";
import { writeLog } from "../runtime/log.ts";
import { err, ok } from "../std/result.ts";
import type { EdgeContext } from "./context.ts";
import { queryMaster } from "./query.ts";

/** Undefined if the master object is to answer. */
export function databaseFor(
  context: EdgeContext,
  source: HistoryReach["source"] | undefined,
): Checked<HistoryDatabase | undefined> {
  const { database } = context.var;
  if (source === "database" && database === undefined) return err(historyErrors.NO_DATABASE());
  return ok(source === "object" ? undefined : database);
}

export async function orUnavailable<T>(reading: Outcome<T>): Promise<Checked<T>> {
  const read = await reading;
  return read.ok ? read : err(historyErrors.HISTORY_UNAVAILABLE(read.error));
}

const RESCUED_BATCHES = 20;

/**
 * Sends a cluster's outbox before a restore or a deletion discards it. A broken master or database
 * must not prevent either, so a failure is only logged.
 */
export async function rescueOutbox(context: EdgeContext, clusterId: string): Promise<void> {
  const { database, deployment, principal } = context.var;
  if (database === undefined) return;
  const target = { var: { cluster: deployment.cluster(clusterId), principal } };
  const send = async (): Outcome<void> => {
    for (let batches = 0, after = 0; batches < RESCUED_BATCHES; batches++) {
      const unsent = await queryMaster(target, "UNSENT_HISTORY", after);
      if (!unsent.ok) return err(unsent.error.body);
      const { found, cursor } = unsent.value;
      const texts = found.events.map((event) => JSON.stringify(event));
      const appended = texts.length > 0 ? await database.append(clusterId, texts) : ok(undefined);
      if (!appended.ok || found.last >= cursor.number) return appended;
      after = found.last;
    }
    return err("There were too many events to write them all.");
  };
  const sent = await send().catch((error: unknown) => err(String(error)));
  if (!sent.ok)
    writeLog(
      "error",
      `Could not write pending events to the history database before a restore or deletion, so they will be missing from the history. ${sent.error}`,
      {
        cluster_id: clusterId,
      },
    );
}
