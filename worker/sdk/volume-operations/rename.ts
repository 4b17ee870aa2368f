/** Gives a volume another name, group or service, without copying its data. */

import type { RenamePlan, VolumeRename } from "../../protocol/services/volume-rename.ts";
import type { Volume } from "../../protocol/services/volumes.ts";
import type { Operator } from "../operator.ts";
import {
  type Context,
  confirmOrFail,
  described,
  fail,
  hostOf,
  reasonOf,
  type VolumeCallbacks,
} from "./operation.ts";
import { attachFilled, type Filling, untilStarted, untilUnused } from "./replace.ts";

/** The result of a rename. */
export interface Renamed {
  /** The volume under its new name. */
  readonly volume: Volume;
  /** The volumes that had that name. They are detached, and keep their data. */
  readonly replaced: readonly Volume[];
  /** The services that mount the old name. They stay stopped until their next deployment. */
  readonly stopped: readonly string[];
}

/**
 * Works before or after the definition with the new name is deployed. The data has its old name
 * until one last step gives it the new one, so an interrupted rename can be repeated.
 */
export async function renameVolume(
  operator: Operator,
  rename: VolumeRename,
  callbacks: VolumeCallbacks = {},
): Promise<Renamed> {
  const context = { ...callbacks, operator };
  const planned = await operator.volumes.startRename({ ...rename, plan: true });
  const { source, stops } = planned;
  const effects = [
    ...stops.map((id) => `stop ${id}`),
    ...planned.replaced.flatMap(({ id, name }) => (id === source.id ? [] : `detach ${name}`)),
  ];
  const text = `Rename ${described(source)} to '${rename.name}'${effects.map((it) => `, ${it}`).join("")}?`;
  await confirmOrFail(context, { text, affectsOthers: false });
  const plan = await operator.volumes.startRename({ ...rename, id: source.id });
  let [keepsSource, stopped]: [boolean, readonly string[]] = [false, []];
  const done = await attachFilled(context, plan.volumes, {
    source: () => (keepsSource ? "keep" : "delete"),
    async fill(filling) {
      await filling.stopWriters();
      if (plan.stops.length > 0) {
        context.onProgress?.(`Stopping ${plan.stops.join(", ")}`);
        await operator.services.stop(plan.stops);
        stopped = plan.stops;
      }
      await untilUnused(context, [source], filling.signal);
      keepsSource = await linkVolumes(context, rename, plan, filling);
    },
  }).catch((cause) => {
    // The last step may have succeeded unnoticed, and they would then start on an empty volume.
    if (stopped.length > 0)
      context.onWarning?.(`Repeat the command, or run: rimrock service start ${stopped.join(" ")}`);
    throw cause;
  });
  if (keepsSource)
    await operator.volumes.link(source.id, { to_folder: rename.from_folder }).catch((cause) => {
      fail(`the data has its new name, but ${source.name} still links to it: ${reasonOf(cause)}`);
    });
  const host = hostOf(source);
  for (const it of plan.apart)
    context.onWarning?.(
      `${it.name} is on ${hostOf(it)}, but its services now need it on ${host}. ` +
        `Rename its earlier volume too, or run: rimrock volume move ${it.name} --agent ${host}`,
    );
  const volumes = done.volumes.filter(({ state }) => state !== "detached");
  if (plan.apart.length === 0) await untilStarted(context, volumes);
  const volume = await operator.volumes.get(namedIn(done.volumes, rename).id);
  const replaced = plan.replaced.filter((it) => it.instance_id !== source.instance_id);
  return { volume, replaced, stopped };
}

/** Returns whether the source has other data, for which it has to stay. */
async function linkVolumes(
  { operator, onWarning }: Context,
  rename: VolumeRename,
  { source, replaced, stops }: RenamePlan,
  { volumes, signal }: Filling,
): Promise<boolean> {
  const { from_folder, to_folder } = rename;
  const target = namedIn(volumes, rename);
  let base: string | undefined;
  // What the rename does not replace comes along from the volumes that it detaches.
  for (const old of replaced.filter(({ state }) => state !== "creating")) {
    const to = volumes.find(({ path }) => path === old.path);
    if (to === undefined || (to === target && !to_folder)) continue;
    if (old.agent_id !== source.agent_id)
      onWarning?.(`The files of ${old.name} stay on ${hostOf(old)}, in the detached volume.`);
    else if (to === target) base = old.id;
    else await operator.volumes.link(to.id, { from: old.id, signal });
  }
  const link = { from: source.id, from_folder, to_folder, base, signal };
  const { has_rest } = await operator.volumes.link(target.id, link);
  if (replaced.some(({ id }) => id === source.id)) return false;
  const { service, instance_id: text, shared_by } = source;
  const heirs = replaced.flatMap((it) => it.shared_by ?? it.service);
  const { count = 0 } = await operator.volumes.list({ service, text: `${text}#`, limit: 1 });
  const isMounted = shared_by?.some((id) => !stops.includes(id) && heirs.includes(id));
  return has_rest || count > 1 || (from_folder !== undefined && isMounted === true);
}

function namedIn(volumes: readonly Volume[], { name }: VolumeRename): Volume {
  return volumes.find(({ path }) => path === name) ?? fail(`volume '${name}' was not created`);
}
