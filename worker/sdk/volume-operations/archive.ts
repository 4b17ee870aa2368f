/** Checks that a volume's archive is complete. */

import { ATTRIBUTES_FEATURE } from "../../protocol/link/features.ts";
import type { Volume } from "../../protocol/services/volumes.ts";
import { SchedulerError } from "../error.ts";
import { type Context, confirmOrFail, fail, reasonOf } from "../operation.ts";
import type { Operator } from "../operator.ts";
import { hostOf } from "./names.ts";

/** Agents of earlier releases drop extended attributes, and cannot say whether there were any. */
export async function riskOfCopy(
  operator: Operator,
  agentIds: readonly string[],
  onHidden?: () => void,
): Promise<string | undefined> {
  for (const agent of new Set(agentIds)) {
    const found = await operator.records
      .search("agents", { agent, fields: ["hostname", "features"] })
      .catch((cause: unknown) => {
        if (SchedulerError.is(cause, "FORBIDDEN")) return { agents: [] };
        // The control plane is older.
        if (!SchedulerError.is(cause) || ![400, 404].includes(cause.status ?? 0)) throw cause;
      });
    if (onHidden && found?.agents.length === 0) return void onHidden();
    const { hostname = agent, features = [] } = found?.agents[0] ?? {};
    if (!features.includes(ATTRIBUTES_FEATURE))
      return `agent ${hostname} may be too old to copy extended attributes and ACLs, which some programs need; run 'rimrock agent upgrade ${hostname}' first`;
  }
  return undefined;
}

/** Asks before a copy between these volumes that may lose attributes. True if none can be lost. */
export async function confirmCopy(context: Context, volumes: readonly Volume[]): Promise<boolean> {
  const agentIds = volumes.map(({ agent_id }) => agent_id);
  let isChecked = true;
  // A caller who may not see agents cannot upgrade them either.
  const risk = await riskOfCopy(context.operator, agentIds, () => {
    isChecked = false;
    context.onWarning?.(
      "cannot check that the agents copy extended attributes and ACLs; the old copy keeps them",
    );
  });
  const text = "Copy the files without their extended attributes and ACLs?";
  if (risk) await confirmOrFail(context, { text, affectsOthers: false, risk });
  return isChecked && risk === undefined;
}

/** Passes the archive on, and fails at its end unless gzip's checksum holds. */
export async function* verified(
  archive: ReadableStream<Uint8Array>,
  volume: Volume,
): AsyncGenerator<Uint8Array> {
  const gunzip = new DecompressionStream("gzip");
  const [reader, writer] = [archive.getReader(), gunzip.writable.getWriter()];
  const checked = gunzip.readable.pipeTo(new WritableStream());
  // It is awaited below, unless the download fails first.
  checked.catch(() => {});
  try {
    let bytes = 0;
    for (let piece = await reader.read(); !piece.done; piece = await reader.read()) {
      bytes += piece.value.length;
      await writer.write(new Uint8Array(piece.value));
      yield piece.value;
    }
    if (bytes === 0) throw new Error("it is empty");
    await Promise.all([checked, writer.close()]);
  } catch (cause) {
    fail(
      `the archive of ${volume.name} is incomplete (${reasonOf(cause) || "invalid gzip data"}); ` +
        `try again, and see: rimrock agent logs ${hostOf(volume)}`,
    );
  } finally {
    void Promise.allSettled([reader.cancel(), writer.abort()]);
  }
}
