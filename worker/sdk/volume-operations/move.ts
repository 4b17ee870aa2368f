/** Moves a volume, and the instances that use it, to another agent. */

import { confirmOrFail, fail, type OperationCallbacks } from "../operation.ts";
import type { Operator } from "../operator.ts";
import { usedText, withUsage } from "../volume-usage.ts";
import { confirmCopy } from "./archive.ts";
import { described } from "./names.ts";
import { copyVolume, counterpartOf, type Replaced, replaceVolumes } from "./replace.ts";

/**
 * Stops the instances that use a volume, copies it through this process to the agent with the ID
 * `agent`, and waits until they run there. If it is there already, nothing is replaced.
 * "auto" chooses another agent that has room.
 */
export async function moveVolume(
  operator: Operator,
  name: string,
  options: { readonly agent: string } & OperationCallbacks,
): Promise<Replaced> {
  const { agent } = options;
  const context = { ...options, operator };
  const volume = await operator.volumes.get(name, { use: "download-live" });
  const { state, shared_by, member, why } = volume;
  if (state === "kept" || state === "detached")
    fail(`${described(volume)} is ${state}, so no service uses it; see: rimrock volume list`);
  if (volume.agent_id === agent) return { volumes: [volume], replaced: [] };
  if (why) fail(`cannot copy ${volume.name}. ${why} Wait for it, or restore a backup.`);
  const [measured] = await withUsage(operator, [volume]);
  if (measured?.used_mb && measured.used_mb > volume.size_mb) {
    const over = `${volume.name} holds ${usedText(measured)}, which exceeds its size`;
    if (shared_by)
      context.onWarning?.(`${over}; only an operator can move it unless you raise 'size'`);
    else fail(`${over}; raise 'size' in the definition of ${volume.service} first`);
  }
  const text = `Stop its instances, and move ${described(volume)}?`;
  await confirmOrFail(context, { text, affectsOthers: false });
  let isWhole = false;
  return await replaceVolumes(context, {
    ...{ agent, member, service: shared_by?.[0] ?? volume.service },
    avoid: agent === "auto" ? volume.agent_id : undefined,
    instance: shared_by ? undefined : volume.instance_id,
    moved: () => isWhole,
    async fill({ volumes, signal, stopWriters }) {
      isWhole = await confirmCopy(context, [volume, ...volumes]);
      for (const from of await stopWriters()) {
        const to = counterpartOf(from, volumes);
        if (to) await copyVolume(context, { from, to, signal });
      }
    },
  });
}
