/** The routes below `/volumes`. The edge moves the data itself, after asking `oneVolume`. */

import * as v from "valibot";
import { isAuthorized } from "../../../api/authorizer.ts";
import {
  anyText,
  DEFAULT_PAGE_SIZE,
  listOf,
  oneOf,
  pageSize,
  truth,
  wholeNumber,
} from "../../../api/parameters.ts";
import { agentStateWord } from "../../../protocol/records/agent-state.ts";
import type { ServicePage } from "../../../protocol/services/answers.ts";
import { instancesOf } from "../../../protocol/services/run-spec.ts";
import type { RenamePlan } from "../../../protocol/services/volume-rename.ts";
import {
  type Volume,
  type VolumePage,
  type VolumeState,
  type Volumes,
  type VolumeUse,
  volumeUses,
} from "../../../protocol/services/volumes.ts";
import { checkRole } from "../../../resources/roles.ts";
import { defined } from "../../../std/assert.ts";
import { cutText } from "../../../std/cut-text.ts";
import { mayChange, maySee } from "../../core/rights.ts";
import { parametersOf, refuse, required } from "../../route.ts";
import { volumeName } from "../../task/task-schema.ts";
import type { Command } from "../core/commands.ts";
import {
  allStandalone,
  decodeCopy,
  findStandalone,
  ownedOfStray,
  sizesOf,
} from "../core/facts/copies.ts";
import {
  lostToRename,
  renamedText,
  renamesBack,
  unfinishedOf,
  unfinishedText,
} from "../core/facts/renames.ts";
import { isOnLostAgent } from "../core/facts/shared-volumes.ts";
import { stageOf } from "../core/rows/volumes.ts";
import type { ServiceRow } from "../core/rows.ts";
import { divergedText, isDiverged } from "../core/volumes/current-copy.ts";
import { ownerOf, uploadRefusal } from "../core/volumes/rename.ts";
import { absoluteId, isBelow, parentOf, ROOT } from "../model/ids.ts";
import { id as idSchema } from "../model/shared-schema.ts";
import { type Asking, accepted, type ServicesVisit, serviceNamed, texts } from "./asking.ts";
import { chooseAgent } from "./choose-agent.ts";
import { instanceNamed } from "./kill.ts";
import { countsOf } from "./shapes.ts";
import {
  type OwnedVolume,
  volumesOfGroup,
  volumesOfService,
  withRecovery,
} from "./volume-shapes.ts";

const NAMES_SHOWN = 10;
const TAKES_NO_WORK = ["DRAINING", "DRAINED", "DEACTIVATED"];

const STATES: readonly VolumeState[] = ["in-use", "idle", "kept", "detached", "creating"];

const LIST_PARAMETERS = {
  service: anyText,
  agent: anyText,
  state: listOf(oneOf(STATES)),
  text: anyText,
  cursor: anyText,
  limit: pageSize,
};
const ATTACHED = { id: anyText, instance: anyText };
const FOLDERS = { from_folder: anyText, to_folder: anyText };
const TARGET = { name: anyText, group: anyText, service: anyText, role: anyText };
const RENAMED = { ...ATTACHED, ...TARGET, ...FOLDERS, plan: truth, unlinked: truth };

export function listVolumes(asking: Asking<"GET /volumes">): VolumePage {
  const filter = parametersOf(asking, LIST_PARAMETERS);
  const { service = "/", agent, text = "", cursor = "", limit = DEFAULT_PAGE_SIZE } = filter;
  const group = absoluteId(service);
  const words = text.toLowerCase().split(/\s+/);
  const hasWords = ({ id, name, service, hostname = "" }: Volume): boolean => {
    const searched = `${id} ${name} ${service} ${hostname}`.toLowerCase();
    return words.every((word) => searched.includes(word));
  };
  const seen = volumesBelow(asking.env, group).filter(
    (it) => (!agent || agent === it.agent_id || agent === it.hostname) && hasWords(it),
  );
  const states: { [S in VolumeState]?: number } = {};
  for (const { state } of seen) states[state] = (states[state] ?? 0) + 1;
  const matches = seen.filter(({ state }) => filter.state?.includes(state) ?? true);
  const rest = matches.filter(({ id }) => id > cursor).sort((a, b) => (a.id < b.id ? -1 : 1));
  return {
    volumes: rest.slice(0, limit).map((it) => withRecovery(asking.env, it, { isAtRisk: !!agent })),
    next: rest[limit] && rest[limit - 1]?.id,
    count: matches.length,
    size_mb: matches.reduce((sum, { size_mb }) => sum + size_mb, 0),
    states,
  };
}

export function oneVolume(asking: Asking<"GET /volumes/volume">): Volume {
  const { env: visit } = asking;
  const { id, use } = parametersOf(asking, { id: anyText, use: oneOf(volumeUses) });
  const found = volumeNamed(visit, id, { isReading: use !== "upload" });
  if (use !== undefined) checkUse(visit, found, use);
  const { instance_id: key, path } = found.volume;
  const renamed = use === "upload" && uploadRefusal(visit.state(), key, path);
  if (renamed) refuse(409, renamed);
  return withRecovery(visit, found.volume);
}

export async function createVolumes(asking: Asking<"POST /volumes/create">): Promise<Volumes> {
  const { env: visit } = asking;
  const table = { service: anyText, agent: anyText, member: wholeNumber({ min: 0, max: 99_999 }) };
  const { service, agent, member, temporary, avoid, plan } = parametersOf(asking, {
    ...table,
    avoid: anyText,
    plan: truth,
    temporary: truth,
  });
  const definition = serviceNamed(visit, required(service, "service"));
  const serviceId = definition.id;
  const replaced = volumesBelow(visit, serviceId).filter(
    (it) => it.state !== "detached" && (it.member ?? member) === member,
  );
  const agentId =
    agent === "auto"
      ? await chooseAgent(visit, definition, replaced, avoid)
      : required(agent, "agent");
  const { hostname, state } =
    (await agentWithId(visit, agentId)) ??
    refuse(404, `There is no agent '${cutText(agentId, 200)}'. See: rimrock agent list`);
  if (state !== "ACTIVE")
    refuse(
      409,
      `Agent ${hostname} is ${agentStateWord({ state })}, so volumes cannot be created on it.`,
    );
  if (plan) return { volumes: [] };
  const command = { type: "CREATE_VOLUMES", serviceId, agentId, hostname, member } as const;
  return changeVolumes(visit, { ...command, isForFilling: temporary });
}

export async function agentWithId(visit: ServicesVisit, id: string) {
  const fields = ["id", "hostname", "state", "features"] as const;
  const { agents } = await visit.operator.records.search("agents", { id, fields });
  return agents.find((it) => it.id === id);
}

export function attachVolumes(asking: Asking<"POST /volumes/attach">): Volumes {
  const source = oneOf(["delete", "keep"] as const);
  const asked = parametersOf(asking, { ...ATTACHED, source, moved: truth });
  const command = attachCommand(asking.env, asked);
  return changeVolumes(asking.env, { ...command, source: asked.source, isMove: asked.moved });
}

export async function startRename(asking: Asking<"POST /volumes/rename">): Promise<RenamePlan> {
  const { env: visit } = asking;
  const asked = parametersOf(asking, RENAMED);
  const { id, group, service, instance, role, from_folder, to_folder } = asked;
  const agent = await agentWithId(visit, volumeNamed(visit, id).volume.agent_id);
  const found = volumeNamed(visit, id);
  const source = found.volume;
  const name = required(asked.name, "name");
  checkUse(visit, found, "download-live");
  if (isOnLostAgent(visit.state(), { agentId: source.agent_id }))
    refuse(409, `Cannot rename ${source.name}: agent ${source.hostname} is unreachable.`);
  if (!v.is(volumeName, name))
    refuse(400, "The new name must have up to 63 letters, digits, '_', '.' and '-'.");
  if (group && service) refuse(400, "Specify either a group or a service.");
  if (instance && !service) refuse(400, "A shared volume has no instance. Omit --instance.");
  if (role !== undefined && (role === "*" || checkRole(role) !== undefined))
    refuse(400, `A volume cannot be in the team '${cutText(role, 200)}'.`);
  for (const folder of [from_folder, to_folder])
    if (folder?.split("/").some((it) => /^\.{0,2}$/.test(it)))
      refuse(400, "A folder must be a relative path inside its volume, such as var/lib/data.");
  const home = source.shared_by ? source.service : parentOf(source.service);
  const target = {
    kind: service ? "SERVICE" : "GROUP",
    id: absoluteId(service ?? group ?? home),
  } as const;
  if (!v.is(idSchema, target.id) || (service && target.id === ROOT))
    refuse(400, `'${cutText(target.id, 200)}' is not a valid ID.`);
  const replacedId = instance && instanceNamed(visit, target.id, instance).id;
  const rename = {
    type: "START_RENAME",
    source,
    name,
    target,
    role,
    replacedId,
    folder: from_folder,
    toFolder: to_folder,
    isUnlinked: asked.unlinked,
  } as const;
  // The end of an interrupted rename creates no volume, so it needs no offer.
  const isRepeat = (): boolean =>
    accepted(visit.command({ ...rename, isPlan: true })).renaming?.progress !== undefined;
  if (agent && TAKES_NO_WORK.includes(agent.state) && !isRepeat())
    refuse(
      409,
      `Cannot rename ${source.name}: agent ${agent.hostname} is ${agentStateWord(agent)}, so the volume with the new name cannot be created on it. ` +
        `Move the volume first, or run: rimrock agent reactivate ${agent.hostname}`,
    );
  const { volumeKeys = [], renaming } = accepted(visit.command({ ...rename, isPlan: asked.plan }));
  const { replacedKey, apartKeys, ...rest } = defined(renaming, "a rename is described");
  const of = (keys: readonly string[]) => keys.flatMap((key) => volumesOfInstance(visit, key));
  const replaced = of(replacedKey ? [replacedKey] : []);
  return { source, volumes: of(volumeKeys), replaced, apart: of(apartKeys), ...rest };
}

export function pauseWriters(asking: Asking<"POST /volumes/pause">): Volumes {
  const command = attachCommand(asking.env, parametersOf(asking, ATTACHED));
  return changeVolumes(asking.env, { ...command, onlyPauses: true });
}

function attachCommand(
  visit: ServicesVisit,
  { id, instance }: { id?: string; instance?: string },
): Extract<Command, { type: "ATTACH_VOLUMES" }> {
  const { service, instance_id: key, shared_by } = volumeNamed(visit, id).volume;
  if (instance && shared_by) refuse(400, "A shared volume has no instance. Omit --instance.");
  const replacedId = instance && instanceNamed(visit, service, instance).id;
  return { type: "ATTACH_VOLUMES", key, replacedId };
}

function changeVolumes(visit: ServicesVisit, command: Command): Volumes {
  const { volumeKeys = [] } = accepted(visit.command(command));
  return { volumes: volumeKeys.flatMap((key) => volumesOfInstance(visit, key)) };
}

/** Deletes nothing unless it can delete all. */
export function deleteVolumes(asking: Asking<"POST /volumes/delete">): Volumes {
  const { env: visit } = asking;
  const { id, plan, temporary } = parametersOf(asking, {
    id: texts,
    plan: truth,
    temporary: truth,
  });
  const named = [...new Set(required(id, "id"))].map((name) => volumeNamed(visit, name));
  const volumes = new Map(named.map(({ volume }) => [volume.id, volume]));
  for (const { volume, owned } of named) {
    const { name, instance_id } = volume;
    if (!mayChange(visit.caller, owned)) refuse(403, `Not authorized to delete volume ${name}.`);
    const row = findStandalone(visit.state(), instance_id);
    if (temporary && !(row && stageOf(row) === "FILLING"))
      refuse(409, `Volume ${name} is complete. See: rimrock volume list`);
    const instance = visit.state().instances.get(instance_id);
    const isWanted = volume.shared_by?.some((user) => countsOf(visit.state(), user).wanted > 0);
    const isShared =
      volume.shared_by && volume.state !== "creating" && (isWanted || volume.state === "in-use");
    if (isShared || instance?.goal === "RUNNING" || (instance?.launch && !instance.lostSinceMs))
      refuse(409, `Volume ${name} is in use. Stop the service first: ${stopCommand(volume)}`);
    const siblings = volumesOfInstance(visit, instance_id);
    if (siblings.some((it) => !volumes.has(it.id)))
      refuse(
        409,
        `All volumes of an instance must be deleted together. Specify all of them: ${namesOf(siblings)}`,
      );
  }
  const instanceIds = named.map(({ volume }) => volume.instance_id);
  if (!plan) accepted(visit.command({ type: "KILL", instanceIds, wipe: true }));
  return { volumes: [...volumes.values()] };
}

/** Of a group, or of a service with the shared volumes that it mounts. */
export function volumesBelow(visit: ServicesVisit, id: string): readonly Volume[] {
  const isOwn = (each: string): boolean => each === id || isBelow(each, id);
  return seenVolumes(visit, (each) => isOwn(each) || each === parentOf(id))
    .map(({ volume }) => volume)
    .filter((it) => isOwn(it.service) || it.shared_by?.includes(id));
}

export function divergedVolumes(visit: ServicesVisit): ServicePage["diverged_volumes"] {
  const state = visit.state();
  const problems = allStandalone(state)
    .filter((it) => isDiverged(state, it) && maySee(visit.caller, ownedOfStray(state, it)))
    .map((it) => ({ id: it.kind === "SHARED" ? it.groupId : it.serviceId, why: divergedText(it) }));
  return problems.length > 0 ? problems.slice(0, 100) : undefined;
}

export function renameProblems(
  visit: ServicesVisit,
  services: readonly ServiceRow[],
): ServicePage["rename_problems"] {
  const state = visit.state();
  const ofServices = services.flatMap((service) => {
    const { id, spec } = service;
    const effect =
      instancesOf(spec) > 0
        ? `It runs without its data; to accept that, run: rimrock service restart ${id}.`
        : "It is stopped until it has its data again.";
    const backs = renamesBack(state, service);
    const isStopped = service.awaitsStart || (instancesOf(spec) === 0 && lostToRename(service));
    if (isStopped && backs.length === 0)
      return { id, why: `A volume's rename has left it stopped. Run: rimrock service start ${id}` };
    return backs.map((it) => ({ id, why: `${effect} ${renamedText(it)}` }));
  });
  const copies = [...state.instances.rows().filter(({ taken }) => taken), ...allStandalone(state)];
  const ofCopies = copies.flatMap((copy) => {
    const stopping = "renames" in copy && copy.renames?.stops.length ? [copy.renames] : [];
    return [...stopping, ...unfinishedOf(copy)]
      .filter(() => maySee(visit.caller, ownerOf(state, copy)))
      .map((it) => ({ id: it.back.service ?? it.back.group ?? ROOT, why: unfinishedText(it) }));
  });
  const problems = [...ofCopies, ...ofServices];
  return problems.length > 0 ? problems.slice(0, 100) : undefined;
}

export function detachedCount(visit: ServicesVisit): number {
  const state = visit.state();
  return allStandalone(state)
    .filter((it) => decodeCopy(state, it).state === "DETACHED")
    .flatMap((it) => (maySee(visit.caller, ownedOfStray(state, it)) ? sizesOf(it) : [])).length;
}

function stopCommand({ service, shared_by: users = [] }: Volume): string {
  const ids = users.length > 0 ? users : [service];
  return ids.map((id) => `rimrock service stop ${id} --wait`).join("; ");
}

function seenVolumes(
  visit: ServicesVisit,
  isWanted: (serviceOrGroupId: string) => boolean,
): readonly OwnedVolume[] {
  const state = visit.state();
  const { instancesOfService, straysOfService, sharedOfGroup } = state.index;
  const services = new Set([...instancesOfService.headings(), ...straysOfService.headings()]);
  return [
    ...[...services].filter(isWanted).flatMap((id) => volumesOfService(state, id)),
    ...[...sharedOfGroup.headings()].filter(isWanted).flatMap((id) => volumesOfGroup(state, id)),
  ].filter(({ owned }) => maySee(visit.caller, owned));
}

function volumesOfInstance(visit: ServicesVisit, id: string): readonly Volume[] {
  const state = visit.state();
  const { serviceId = "" } = state.instances.get(id) ?? state.strays.get(id) ?? {};
  const shared = state.sharedVolumes.get(id);
  const all = shared ? volumesOfGroup(state, shared.groupId) : volumesOfService(state, serviceId);
  return all.map(({ volume }) => volume).filter(({ instance_id }) => instance_id === id);
}

/** A reader that names a service means its attached volume. A writer must leave no doubt. */
export function volumeNamed(
  visit: ServicesVisit,
  parameter: string | undefined,
  { isReading } = { isReading: false },
): OwnedVolume {
  const word = required(parameter, "id");
  const all = seenVolumes(visit, () => true);
  const exact = all.filter(({ volume }) => volume.id === word || volume.name === word);
  const ofService = all.filter(({ volume }) =>
    [volume.service, ...(volume.shared_by ?? [])].includes(absoluteId(word)),
  );
  const attached = ofService.filter(
    ({ volume }) => visit.state().instances.has(volume.instance_id) || volume.shared_by?.length,
  );
  const matches = [exact, isReading ? attached : [], ofService].find(({ length }) => length) ?? [];
  const [found, other] = matches;
  const shown = cutText(word, 200);
  if (found === undefined) refuse(404, `There is no volume '${shown}'. See: rimrock volume list`);
  if (other === undefined) return found;
  const names = namesOf(matches.map(({ volume }) => volume));
  return refuse(409, `'${shown}' matches ${matches.length} volumes. Specify one of them: ${names}`);
}

function namesOf(volumes: readonly Volume[]): string {
  const names = volumes.slice(0, NAMES_SHOWN).map(({ name }) => name);
  return `${names.join(" ")}${volumes.length > NAMES_SHOWN ? " …" : ""}`;
}

/** Seeing a service is not enough to read its data: that takes the right to change it. */
export function checkUse(
  { caller }: ServicesVisit,
  { volume, owned }: OwnedVolume,
  use: VolumeUse,
): void {
  const { name, state, why } = volume;
  const { owner, user = "" } = owned;
  if (!mayChange(caller, owned) || !isAuthorized(caller, { type: "ACCESS_SANDBOX", owner, user }))
    refuse(403, `Not authorized to access the data of volume ${name}.`);
  if (state === "creating") refuse(409, `Volume ${name} has not been created yet. ${why}`);
  if (state !== "in-use" || use === "download-live") return;
  const live = use === "download" ? " To copy files that may be changing, add --live." : "";
  refuse(409, `Volume ${name} is in use.${live} To stop the service, run: ${stopCommand(volume)}`);
}
