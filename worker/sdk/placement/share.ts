/** Takes one instance's share out of an agent's resources: all of it or nothing. */

import type * as mesos from "../../protocol/v1/mesos.ts";
import { ANY_ROLE, mayUse } from "../../resources/roles.ts";
import { formatAmount, formatNumber } from "../../std/readable.ts";
import { err, ok, type Result } from "../../std/result.ts";
import { scalarOf, toThousandths } from "../resources.ts";
import { admits } from "./constraints.ts";
import { shortagePhrase } from "./failure-text.ts";
import { wantsGpus } from "./gpus.ts";
import { type Needs, totalScalars, type VolumeNeeds } from "./needs.ts";
import { type Misfit, REJECTION_REASONS, type RejectionReason } from "./reasons.ts";
import {
  asVolume,
  type Holder,
  keyOf,
  labelOf,
  persistenceId,
  releaseOperations,
  reservedFor,
  reservedRoleOf,
} from "./reservations.ts";
import { takeResizing } from "./resize.ts";
import { Stock } from "./stock.ts";

export interface Share {
  /** In the order of `Needs.parts`. */
  readonly parts: readonly PartShare[];
  /** In the order of `Needs.volumes`. Add them to the resources of the task, or of the executor. */
  readonly volumes: readonly mesos.Resource[];
  /** The RESERVE and CREATE that have to precede the launch. */
  readonly preparations: readonly mesos.OfferOperation[];
  /** The preparations resize or add a volume, which can only be used on a later offer. */
  readonly isResizing?: true | undefined;
  /** Its CPUs are spare ones. */
  readonly isSpare?: true | undefined;
}

export interface PartShare {
  readonly resources: readonly mesos.Resource[];
  /** In the order of `PartNeeds.ports`. */
  readonly ports: readonly number[];
}

const SHORTAGES = new Map<string, RejectionReason>([
  ["cpus", "InsufficientCpus"],
  ["mem", "InsufficientMemory"],
  ["disk", "InsufficientDisk"],
  ["gpus", "InsufficientGpus"],
]);

interface Taking {
  readonly holder: Holder | undefined;
  readonly random: () => number;
  /** Chosen only if there is no other port. */
  readonly busyPorts?: readonly number[];
}

/** With a `holder`, the share is reserved for it, and its missing volumes are created. */
export function takeShare(
  resources: readonly mesos.Resource[],
  needs: Needs,
  taking: Taking,
): Result<{ readonly share: Share; readonly rest: readonly mesos.Resource[] }, Misfit> {
  const { holder } = taking;
  const usable = usableResources(resources, needs, holder);
  const stock = new Stock(usable);
  const misfits: Misfit[] = [];
  const disks = takeDisks(stock, needs.volumes ?? [], holder, misfits);
  const resizing = holder?.resizes ? takeResizing(stock, disks, holder) : undefined;
  if (resizing?.ok === false) misfits.push(resizing.error);
  misfits.push(...shortages(stock.rest(), needs));
  const ports = takePorts(stock, needs, taking, misfits);
  const rank = ({ reason }: Misfit) => REJECTION_REASONS.indexOf(reason);
  const [first] = misfits.sort((a, b) => rank(a) - rank(b));
  if (first !== undefined) return err(first);

  const reserved: mesos.Resource[] = [];
  const created: mesos.Resource[] = [];
  const keep = (resource: mesos.Resource): mesos.Resource => {
    const kept = holder ? reservedFor(resource, holder) : resource;
    if (kept !== resource) reserved.push(kept);
    return kept;
  };
  const parts = needs.parts.map(({ scalars, ports: wanted = [] }) => {
    const own = ports.splice(0, wanted.length);
    const taken = Object.entries(scalars).flatMap(([name, value]) => stock.takeScalar(name, value));
    return { resources: [...taken, ...own].map(keep), ports: own.map(portOf) };
  });
  const volumes = disks.map(([{ containerPath }, disk]) => {
    if (holder === undefined || disk.disk?.persistence !== undefined) return disk;
    const volume = asVolume(keep(disk), containerPath, holder);
    created.push(volume);
    return volume;
  });
  const { additions = [], operations: [resize] = [] } = resizing?.ok ? resizing.value : {};
  for (const addition of additions) keep(addition);
  const preparations: mesos.OfferOperation[] = [];
  if (reserved.length > 0) preparations.push({ type: "RESERVE", reserve: { resources: reserved } });
  if (created.length > 0) preparations.push({ type: "CREATE", create: { volumes: created } });
  // An instance has room for three operations in a call, so each offer resizes one volume.
  if (resize !== undefined) preparations.push(resize);
  const trims = holder?.resizes && resize === undefined && created.length === 0;
  const isSurplus = (it: mesos.Resource) => trims && labelOf(it) && !it.disk?.persistence;
  preparations.push(...releaseOperations(stock.rest().filter(isSurplus)));
  const touched = new Set(usable);
  const rest = [
    ...stock.rest().filter((it) => !isSurplus(it)),
    ...resources.filter((it) => !touched.has(it)),
  ];
  return ok({
    share: { parts, volumes, preparations, ...(holder?.resizes && !trims && { isResizing: true }) },
    rest,
  });
}

/** The holder's own resources, then the role's, then unreserved ones. */
export function usableResources(
  resources: readonly mesos.Resource[],
  { role, acceptedRoles }: Needs,
  holder: Holder | undefined,
): readonly mesos.Resource[] {
  const own: mesos.Resource[] = [];
  const reserved: mesos.Resource[] = [];
  const unreserved: mesos.Resource[] = [];
  const accepts = (name: string) => acceptedRoles?.includes(name) ?? true;
  for (const resource of resources) {
    if (resource.revocable || resource.shared) continue;
    const to = reservedRoleOf(resource);
    if (labelOf(resource) !== undefined || resource.disk?.persistence !== undefined) {
      if (holder && keyOf(resource, holder.principal) === holder.key) own.push(resource);
    } else if (to === ANY_ROLE) {
      if (accepts(ANY_ROLE)) unreserved.push(resource);
    } else if (mayUse(role, to) && (accepts(to) || accepts(role))) reserved.push(resource);
  }
  return [...own, ...reserved, ...unreserved];
}

export function findVolume(
  resources: readonly mesos.Resource[],
  { containerPath }: VolumeNeeds,
  { key }: Holder,
): mesos.Resource | undefined {
  const id = persistenceId(key, containerPath);
  return resources.find(({ disk }) => disk?.persistence?.id === id);
}

function shortages(resources: readonly mesos.Resource[], needs: Needs): readonly Misfit[] {
  const total = totalScalars(needs);
  const misfits: Misfit[] = [];
  for (const [name, value] of total) {
    const shortage = { name, needed: value, free: scalarOf(resources, name) };
    if (shortage.free >= value) continue;
    const reason = SHORTAGES.get(name) ?? "DeclinedScarceResources";
    misfits.push({ reason, phrase: shortagePhrase(shortage), shortage });
  }
  if (needs.sparesGpus && !wantsGpus(total) && scalarOf(resources, "gpus") > 0) {
    misfits.push({
      reason: "DeclinedScarceResources",
      phrase: "reserved for tasks that request GPUs",
    });
  }
  return misfits;
}

/** Constrained and large volumes choose first, and each takes the smallest disk that suits it. */
function takeDisks(
  stock: Stock,
  volumes: readonly VolumeNeeds[],
  holder: Holder | undefined,
  misfits: Misfit[],
): readonly (readonly [VolumeNeeds, mesos.Resource])[] {
  const taken: [VolumeNeeds, mesos.Resource][] = [];
  const rules = ({ constraints = [] }: VolumeNeeds) => constraints.length;
  const isOwn = (disk: mesos.Resource) => Number(labelOf(disk) !== undefined);
  for (const volume of volumes.toSorted((a, b) => rules(b) - rules(a) || b.sizeMb - a.sizeMb)) {
    const rest = stock.rest();
    const existing = holder && findVolume(rest, volume, holder);
    const suitable = rest.filter((it) => suits(it, volume));
    suitable.sort((a, b) => isOwn(b) - isOwn(a) || toThousandths(a) - toThousandths(b));
    const disk = existing ?? suitable[0];
    if (disk === undefined) {
      const size = formatAmount("disk", volume.sizeMb);
      const phrase = `short of ${volume.type} disk space for volume '${volume.containerPath}' (needs ${size})`;
      misfits.push({ reason: "InsufficientDisk", phrase });
      continue;
    }
    const isWhole = existing !== undefined || volume.type === "mount";
    const thousandths = isWhole ? toThousandths(disk) : Math.round(volume.sizeMb * 1_000);
    taken.push([volume, stock.cut(disk, thousandths)]);
  }
  return taken.sort(([a], [b]) => volumes.indexOf(a) - volumes.indexOf(b));
}

function suits({ name, scalar, disk }: mesos.Resource, volume: VolumeNeeds): boolean {
  const { source, persistence } = disk ?? {};
  const sizeMb = scalar?.value ?? 0;
  if (name !== "disk" || persistence !== undefined || sizeMb < volume.sizeMb) return false;
  if ((source?.type.toLowerCase() ?? "root") !== volume.type) return false;
  if (source?.profile !== volume.profile) return false;
  if (volume.type === "mount" && sizeMb > (volume.maxSizeMb ?? sizeMb)) return false;
  const path = (source?.path ?? source?.mount)?.root;
  return (volume.constraints ?? []).every((constraint) => admits(constraint, path));
}

/** One resource for each port of each part, in order. */
function takePorts(
  stock: Stock,
  needs: Needs,
  { random, busyPorts }: Taking,
  misfits: Misfit[],
): mesos.Resource[] {
  const wanted = needs.parts.flatMap(({ ports = [] }) => ports);
  const take = (port: number | undefined): mesos.Resource[] => {
    const taken = port === undefined ? undefined : stock.takePort(port);
    if (taken !== undefined) return [taken];
    const phrase =
      port === undefined
        ? `short of free host ports (needs ${formatNumber(wanted.length)})`
        : `unable to provide host port ${port} (in use, or outside the agent's port range; ` +
          `use a named port such as \`ports: [http]\` to get any free port, or extend the agent's \`--resources 'ports:[…]'\`)`;
    misfits.push({ reason: "InsufficientPorts", phrase });
    return [];
  };
  const fixed = wanted.filter((port) => port !== 0).flatMap(take);
  const chosen = wanted
    .filter((port) => port === 0)
    .flatMap(() => take(stock.anyPort(random, busyPorts)));
  // Sorted, so that reserved ports keep their meaning from one launch to the next.
  chosen.sort((a, b) => portOf(a) - portOf(b));
  return wanted.flatMap((port) => (port === 0 ? chosen : fixed).shift() ?? []);
}

function portOf({ ranges }: mesos.Resource): number {
  return Number(ranges?.range?.[0]?.begin);
}
