/** Gives a volume another name, group or service, without copying its data. */

import type { RenamePlan, VolumeRename } from "../../protocol/services/volume-rename.ts";
import type { Volume } from "../../protocol/services/volumes.ts";
import { sleep } from "../clock.ts";
import { SchedulerError } from "../error.ts";
import {
  type Context,
  confirmOrFail,
  fail,
  type OperationCallbacks,
  reasonOf,
} from "../operation.ts";
import type { Operator } from "../operator.ts";
import { described, hostOf } from "./names.ts";
import { attachFilled, untilStarted, untilUnused } from "./replace.ts";

const PROBES_MAX = 5;
const PROBE_INTERVAL_MS = 1_000;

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
  callbacks: OperationCallbacks = {},
): Promise<Renamed> {
  const context = { ...callbacks, operator };
  const planned = await operator.volumes.startRename({ ...rename, plan: true });
  const { source, stops } = planned;
  const { from_folder, to_folder } = rename;
  if (planned.progress) {
    if (planned.progress === "linked") await cleanUp(context, rename, planned);
    else context.onProgress?.(`${source.name} was renamed already`);
    return { volume: namedIn(planned.replaced, rename), replaced: [], stopped: [] };
  }
  const effects = [
    ...stops.map((id) => `stop ${id}`),
    ...planned.replaced.flatMap(({ id, name }) => (id === source.id ? [] : `detach ${name}`)),
  ];
  const text = `Rename ${described(source)} to '${rename.name}'${effects.map((it) => `, ${it}`).join("")}?`;
  await confirmOrFail(context, { text, affectsOthers: false });
  const plan = await operator.volumes.startRename({ ...rename, id: source.id });
  let keepsSource = false;
  let stopped: readonly string[] = [];
  const carried = carriedOver(context, rename, plan);
  const done = await attachFilled(context, plan.volumes, {
    source: () => (keepsSource ? "keep" : "delete"),
    async fill(filling) {
      const { signal } = filling;
      const target = namedIn(filling.volumes, rename);
      const link = { from: source.id, from_folder, to_folder, signal };
      await probe(context, () => operator.volumes.link(target.id, { ...link, probe: true }));
      await filling.stopWriters();
      if (plan.stops.length > 0) {
        context.onProgress?.(`Stopping ${plan.stops.join(", ")}`);
        stopped = plan.stops;
        await operator.services.stop(plan.stops);
      }
      await untilUnused(context, [source], signal);
      for (const { from, to } of carried)
        if (to.id !== target.id) await operator.volumes.link(to.id, { from: from.id, signal });
      const base = carried.find(({ to }) => to.id === target.id)?.from.id;
      const { has_rest } = await operator.volumes.link(target.id, { ...link, base });
      keepsSource = staysBehind(rename, plan, { hasRest: has_rest });
    },
  }).catch(async (cause) => {
    await startAgain(context, plan, stopped[0] ? stopped : await stoppedEarlier(context, plan));
    throw cause;
  });
  // Otherwise the detached volumes would change with the attached ones. A repeat skips this.
  for (const { from, to } of carried.filter((it) => it.from.instance_id !== source.instance_id)) {
    const kept = to.path === rename.name && { from: from.id, from_folder: to_folder, to_folder };
    await operator.volumes.link(from.id, kept || {}).catch((cause) => {
      context.onWarning?.(`${from.name} shares its files with ${to.name}: ${reasonOf(cause)}`);
    });
  }
  if (keepsSource) await cleanUp(context, rename, plan);
  else await resume(context, plan.resumes);
  // An older control plane does not remember the old name.
  if (source.last_backup && !namedIn(done.volumes, rename).former_names)
    context.onWarning?.(
      "Earlier backups have the old name and layout. Once the service runs, run: rimrock volume backup SERVICE",
    );
  for (const it of plan.apart) context.onWarning?.(apartText(it, hostOf(source)));
  const volumes = done.volumes.filter(({ state }) => state !== "detached");
  if (plan.apart.length === 0) await untilStarted(context, volumes);
  const volume = await operator.volumes.get(namedIn(done.volumes, rename).id);
  const replaced = plan.replaced.filter((it) => it.instance_id !== source.instance_id);
  return { volume, replaced, stopped: stopped.filter((id) => !plan.resumes.includes(id)) };
}

function apartText(volume: Volume, host: string): string {
  return (
    `${volume.name} is on ${hostOf(volume)}, but its services now need it on ${host}. ` +
    `Rename its earlier volume too, or run: rimrock volume move ${volume.name} --agent ${host}`
  );
}

/** A probe changes nothing, and may arrive before the agent has created the new volume. */
async function probe({ operator, signal }: Context, call: () => Promise<unknown>): Promise<void> {
  for (let attempt = 1; ; attempt++) {
    try {
      return void (await call());
    } catch (cause) {
      if (attempt === PROBES_MAX || !SchedulerError.is(cause, "UNAVAILABLE")) throw cause;
      await sleep(operator.clock, PROBE_INTERVAL_MS, signal);
    }
  }
}

/** What the rename does not replace comes along from the volumes that it detaches. */
function carriedOver(
  { onWarning }: Context,
  { name, to_folder }: VolumeRename,
  { source, replaced, volumes }: RenamePlan,
): readonly { from: Volume; to: Volume }[] {
  return replaced.flatMap((from) => {
    const to = volumes.find(({ path }) => path === from.path);
    if (!to || from.state === "creating" || (to.path === name && !to_folder)) return [];
    if (from.agent_id === source.agent_id) return { from, to };
    onWarning?.(`The files of ${from.name} stay on ${hostOf(from)}, in the detached volume.`);
    return [];
  });
}

/** Whether the source has other data or users, for which it has to stay. */
function staysBehind(
  { from_folder }: VolumeRename,
  { source, replaced, stops, has_siblings = false }: RenamePlan,
  { hasRest }: { hasRest: boolean },
): boolean {
  if (replaced.some(({ id }) => id === source.id)) return false;
  const heirs = replaced.flatMap((it) => it.shared_by ?? it.service);
  const isMounted = source.shared_by?.some((id) => !stops.includes(id) && heirs.includes(id));
  return hasRest || has_siblings || (from_folder !== undefined && isMounted === true);
}

/** Removes what was taken from a source that stays. Until then, nothing starts on that part. */
async function cleanUp(
  context: Context,
  rename: VolumeRename,
  { source, resumes }: RenamePlan,
): Promise<void> {
  const { volumes } = context.operator;
  await volumes.link(source.id, { to_folder: rename.from_folder }).catch((cause) => {
    fail(
      `the data has its new name, but ${source.name} still links to it, so repeat the command: ${reasonOf(cause)}`,
    );
  });
  await resume(context, resumes);
  await volumes.startRename({ ...rename, id: source.id, unlinked: true });
}

/** The services that an interrupted attempt has stopped. */
async function stoppedEarlier(context: Context, { stops }: RenamePlan): Promise<string[]> {
  const read = await Promise.allSettled(stops.map((id) => context.operator.services.get(id)));
  // Starting one that runs is less harmful than leaving one stopped.
  const isRunning = read.map((it) => it.status === "fulfilled" && it.value.counts.wanted > 0);
  return stops.filter((_, at) => !isRunning[at]);
}

/** If the last step has succeeded unnoticed, the services would start on an empty volume. */
async function startAgain(
  context: Context,
  { volumes: [copy] }: RenamePlan,
  stops: readonly string[],
): Promise<void> {
  if (stops.length === 0) return;
  const isDiscarded = await context.operator.volumes.get(copy?.id ?? "").then(
    () => false,
    (cause) => SchedulerError.is(cause, "NOT_FOUND"),
  );
  if (isDiscarded) await resume(context, stops);
  else context.onWarning?.(`Stopped ${stops.join(", ")}. See: rimrock status`);
}

async function resume({ operator, onWarning }: Context, ids: readonly string[]): Promise<void> {
  if (ids.length === 0) return;
  // The deployment that stopped them may not have ended yet.
  await operator.services.start(ids, { force: true, anyway: true }).catch((cause) => {
    onWarning?.(`${reasonOf(cause)} Run: rimrock service start ${ids.join(" ")}`);
  });
}

function namedIn(volumes: readonly Volume[], { name }: VolumeRename): Volume {
  return volumes.find(({ path }) => path === name) ?? fail(`volume '${name}' was not created`);
}
