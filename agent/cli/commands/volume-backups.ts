/** `rimrock volume backup`, `backups` and `restore`. */

import type { BackupRequest, VolumeBackup } from "../../../worker/protocol/services/backups.ts";
import {
  isResident,
  type RunSpec,
  sharedVolumesOf,
} from "../../../worker/protocol/services/run-spec.ts";
import type { Volume } from "../../../worker/protocol/services/volumes.ts";
import { sleep } from "../../../worker/sdk/clock.ts";
import { canAsk, confirmOrFail, printDone, yesFlag } from "../toolkit/change.ts";
import { type CommandContext, defineCommand, fail, oneOperand } from "../toolkit/command.ts";
import { defineList } from "../toolkit/list/list-command.ts";
import { printListing } from "../toolkit/list/listing.ts";
import { agentIdOf } from "../toolkit/lookup/known-agents.ts";
import { warn } from "../toolkit/terminal/print.ts";
import { copyVolume, counterpartOf, replaceVolumes } from "../toolkit/volumes/replace-volumes.ts";

const POLL_MS = 500;
const VERBS = { backup: "back up", list: "list the backups of", restore: "restore" };
const operands = { kind: "words", placeholder: "SERVICE" } as const;
const memberFlag = {
  member: { kind: "integer", placeholder: "N", help: "instance number in a set", minimum: 0 },
} as const;

const backup = defineCommand({
  name: "volume backup",
  summary: "Back up a service's volumes now",
  description: "Uses the service's rimrock.backup. The backup continues if you stop waiting.",
  flags: {
    ...memberFlag,
    init: { kind: "switch", help: "create the repository again if it is missing" },
  },
  operands,
  examples: ["rimrock volume backup /shop/db"],
  run: async ({ member, init }, context) => {
    const service = oneOperand(context, "specify one service");
    const [made] = await runTask(context, { service, member, init, action: "backup" });
    return printDone(context, `Saved backup ${made?.id} of ${service}.`, { backup: made });
  },
});

const backups = defineList({
  name: "volume backups",
  changedBy: [],
  summary: "List a service's backups in its repository",
  flags: {
    ...memberFlag,
    agent: { kind: "text", placeholder: "AGENT", help: "agent that reads the repository" },
  },
  operands,
  examples: ["rimrock volume backups /shop/db"],
  run: async ({ member, agent: word }, context) => {
    const service = oneOperand(context, "specify one service");
    const agent = word && (await agentIdOf(context.operator, word));
    return printListing(context, {
      items: await runTask(context, { service, member, agent, action: "list" }),
      columns: { ID: (it) => it.id, TIME: (it) => it.time, VOLUMES: (it) => it.volumes.join() },
      empty: `${service} has no backups yet`,
    });
  },
});

const restore = defineCommand({
  name: "volume restore",
  summary: "Restart a service from a backup",
  description: `Restores into new volumes, stops the services that use the old ones, and starts them on the
new ones. The old volumes are detached and keep their data. Volumes of the service that the
backup omits start empty.`,
  flags: {
    backup: { kind: "text", placeholder: "ID", help: "backup to restore (default: the latest)" },
    agent: { kind: "text", placeholder: "AGENT", help: "agent to use (default: the current one)" },
    ...memberFlag,
    ...yesFlag,
  },
  operands,
  examples: ["rimrock volume restore /shop/db", "rimrock volume restore /shop/db --agent node2"],
  run: async ({ backup: id, agent: word, member, yes }, context) => {
    const { operator } = context;
    const name = oneOperand(context, "specify one service");
    const { id: service, definition, volumes = [] } = await operator.services.get(name);
    const own = volumes.filter(
      (it) => it.state !== "detached" && (member === undefined || (it.member ?? member) === member),
    );
    const agent = word ? await agentIdOf(operator, word) : currentAgent(service, own);
    const all = await runTask(context, { service, member, agent, action: "list" });
    const chosen =
      all.findLast((it) => id === undefined || id.startsWith(it.id)) ??
      fail(
        `${service} has no backup${id ? ` '${id}'` : ""}; see: rimrock volume backups ${service}`,
      );
    const what = `${service} from backup ${chosen.id} of ${chosen.time}`;
    for (const risk of risksOf(chosen, id ? [] : all, own)) warn(context, risk);
    if (!yes) await confirmOrFail(context, `Restart ${what}? The old volumes are kept, detached.`);
    const result = await replaceVolumes(context, {
      ...{ service, agent, member },
      fill: async ({ volumes, signal, stopWriters }) => {
        const mine = volumes.filter((it) => !it.shared_by || mounts(definition, it));
        const filled = await restoreInto(context, mine, { service, member, chosen, signal });
        if (filled.length === 0)
          fail(`${service} has none of the backup's volumes: ${chosen.volumes.join(", ")}`);
        const rest = volumes.filter((it) => !filled.includes(it));
        const old = await stopWriters();
        if (!(await fillOthers(context, rest, { service, old, signal })) || yes) return;
        if (!canAsk(context))
          fail("other services would get empty or older volumes; to accept that, add --yes");
        await confirmOrFail(context, "This affects other services. Switch to the new volumes?");
      },
    });
    // A volume that the backup omits may be the only copy of its data.
    const restored = result.replaced.filter(
      (it) => chosen.volumes.includes(it.path) && own.some(({ id }) => id === it.id),
    );
    const kept = restored.map(({ name }) => name).join(" ");
    const next = kept && `\nTo delete the previous volumes: rimrock volume delete ${kept}`;
    return printDone(context, `Restored ${what}.${next}`, { backup: chosen, ...result });
  },
});

export const backupCommands = [backup, backups, restore];

function currentAgent(service: string, [volume]: readonly Volume[]): string {
  if (volume && !volume.why) return volume.agent_id;
  return fail(
    `${volume?.why ?? `${service} has no volume.`} Choose an agent with --agent; see: rimrock agent list`,
  );
}

function risksOf(
  chosen: VolumeBackup,
  all: readonly VolumeBackup[],
  own: readonly Volume[],
): string[] {
  const older = all.findLast(({ tag }) => tag !== chosen.tag);
  const omitted = own.map(({ path }) => path).filter((it) => !chosen.volumes.includes(it));
  const lost = own.find(({ state, why }) => why && state !== "creating");
  return [
    older && `the volumes were moved or replaced after backup ${older.id} of ${older.time}`,
    omitted[0] &&
      `volumes that the backup omits start empty, unless other services mount them: ${omitted.join(", ")}`,
    lost &&
      `make sure that ${lost.hostname} is off; otherwise its instances run until it reconnects`,
  ].flatMap((it) => it ?? []);
}

function mounts(spec: RunSpec, { path, shared_by }: Volume): boolean {
  return shared_by !== undefined && sharedVolumesOf(spec).some(({ name }) => name === path);
}

/** Returns the volumes that the backup has. */
async function restoreInto(
  context: CommandContext,
  volumes: readonly Volume[],
  {
    chosen,
    ...request
  }: Pick<BackupRequest, "service" | "member"> & { chosen: VolumeBackup; signal: AbortSignal },
): Promise<readonly Volume[]> {
  const volume = volumes.filter(({ path }) => chosen.volumes.includes(path)).map(({ id }) => id);
  if (volume.length > 0)
    await runTask(context, { ...request, action: "restore", backup: chosen.id, volume });
  return volumes.filter(({ id }) => volume.includes(id));
}

/**
 * Other services' volumes are copied or, from a dead machine, restored from their own backups.
 * Returns whether another service loses its current data.
 */
async function fillOthers(
  context: CommandContext,
  volumes: readonly Volume[],
  { service, old, signal }: { service: string; old: readonly Volume[]; signal: AbortSignal },
): Promise<boolean> {
  let empty = volumes;
  const users = new Set<string>();
  for (const to of volumes) {
    const from = counterpartOf(to, old);
    const others =
      from?.shared_by?.filter((id) => id !== service && id !== `${service}.before`) ?? [];
    if (from && !from.why && others.length > 0) {
      warn(context, `'${to.path}' keeps its current data, because ${others[0]} mounts it`);
      await copyVolume(context, { from, to, signal });
      empty = empty.filter((it) => it !== to);
    } else for (const id of others) users.add(id);
  }
  for (const user of users) {
    const { definition } = await context.operator.services.get(user);
    const theirs = empty.filter((it) => mounts(definition, it));
    if (!definition.rimrock.backup || theirs.length === 0) continue;
    const member = definition.rimrock.set && isResident(definition) ? 0 : undefined;
    const request = { service: user, member, agent: volumes[0]?.agent_id, signal };
    const chosen = (await runTask(context, { ...request, action: "list" })).at(-1);
    const filled = chosen ? await restoreInto(context, theirs, { ...request, chosen }) : [];
    for (const { path } of filled)
      warn(context, `'${path}' of ${user} returns to its backup of ${chosen?.time}`);
    empty = empty.filter((it) => !filled.includes(it));
  }
  for (const { path } of empty)
    warn(context, `no backup has the volume '${path}', so it starts empty`);
  return users.size > 0;
}

async function runTask(
  { operator, terminal }: CommandContext,
  request: BackupRequest & { signal?: AbortSignal },
): Promise<readonly VolumeBackup[]> {
  const { service, action, signal } = request;
  const { id } = await operator.volumes.startBackupTask(request);
  for (let said = ""; ; ) {
    await sleep(operator.clock, POLL_MS);
    signal?.throwIfAborted();
    const { state, why, backups = [] } = await operator.volumes.getBackupTask(id);
    if (state === "succeeded") return backups;
    if (state === "failed") fail(`cannot ${VERBS[action]} ${service}: ${why}`);
    if (state !== said && action !== "list") terminal.err(`  The ${action} is ${state}\n`);
    said = state;
  }
}
