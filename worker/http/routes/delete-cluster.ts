/**
 * Deletes a cluster. The directory goes first: from then on no object of the cluster starts. It
 * remembers the cluster until all objects are wiped, so a repeated call finishes the work.
 */

import { directoryErrors } from "../../api/access-errors.ts";
import { backupErrors } from "../../api/backup-errors.ts";
import { builtInNames } from "../../api/built-ins.ts";
import type { Checked } from "../../api/request.ts";
import { clusterNamed } from "../../directory/listing.ts";
import type { ClusterEntry } from "../../ports/ports.ts";
import { ClusterDeleted } from "../../ports/ports.ts";
import { DEFAULT_CLUSTER } from "../../protocol/deployment.ts";
import { err } from "../../std/result.ts";
import { deleteBelow } from "../blobs/store.ts";
import type { EdgeContext } from "../context.ts";
import { type ContextOf, EMPTY, type Reply, readName } from "../handler.ts";
import { rescueOutbox } from "../history-database.ts";
import { appliedAnswer } from "./master-api.ts";

export async function deleteCluster(
  context: ContextOf<"DELETE /clusters/:name">,
): Promise<Reply<"DELETE /clusters/:name">> {
  const { directory, deployment, principal } = context.var;
  const name = readName(context, "name");
  if (name === DEFAULT_CLUSTER)
    return directoryErrors.ENTRY_INVALID("The default cluster cannot be deleted.");
  const listing = await directory.fresh();
  const listed = clusterNamed(listing, name);
  const entry = listed ?? listing.deleting?.find((cluster) => cluster.name === name);
  if (entry === undefined) return directoryErrors.CLUSTER_NOT_FOUND(name);
  if (listed) await rescueOutbox(context, listed.id);
  const unlisted = listed && (await unlist(context, listed));
  if (unlisted?.ok === false) return unlisted.error;
  const { id } = entry;
  const cluster = deployment.cluster(id);
  await wipe(cluster.master);
  for (const builtIn of builtInNames) await wipe(cluster.framework(builtIn));
  for (const relayId of await deployment.directory.relaysOf(id)) {
    await wipe(cluster.relay(relayId));
    await deployment.directory.removeRelay(id, relayId);
  }
  if (context.var.blobs) await deleteBelow(context.var.blobs, `${id}/`);
  // The cluster's own audit log is gone.
  const audited = appliedAnswer(
    await deployment.cluster(DEFAULT_CLUSTER).master.apply(principal, {
      type: "DIRECTORY_CHANGED",
      callName: "DELETE_CLUSTER",
      change: { subject: `cluster ${name}`, field: "id", before: id },
    }),
  );
  if ("code" in audited) return audited;
  const forgotten = await directory.change({ type: "FORGET_CLUSTER", id });
  return forgotten.ok ? EMPTY : forgotten.error;
}

async function unlist(
  { req, var: { directory, deployment } }: EdgeContext,
  { id, name }: ClusterEntry,
): Promise<Checked<unknown>> {
  if (req.query("force") !== "true") {
    const census = await deployment.cluster(id).master.census();
    if (!census.ok) return census;
    if (census.value.tasks > 0) return err(backupErrors.TASKS_RUNNING(name, census.value.tasks));
  }
  return directory.change({ type: "DELETE_CLUSTER", id });
}

/** A wiped object ends itself, which fails the call with this error. */
async function wipe(object: { wipe(): Promise<void> }): Promise<void> {
  try {
    await object.wipe();
  } catch (error) {
    if (!(error instanceof ClusterDeleted)) throw error;
  }
}
