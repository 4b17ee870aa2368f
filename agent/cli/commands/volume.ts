/** `rimrock volume`: the persistent volumes of services. */

import { createWriteStream, existsSync } from "node:fs";
import { open, rename, rm } from "node:fs/promises";
import { Readable } from "node:stream";
import { pipeline } from "node:stream/promises";
import { shortId } from "../../../worker/protocol/ids.ts";
import type { Volume } from "../../../worker/protocol/services/volumes.ts";
import { allPages } from "../../../worker/sdk/pages.ts";
import { statesHelp } from "../../../worker/sdk/views/states.ts";
import { applicable, type Columns } from "../../../worker/sdk/views/view.ts";
import { volumeStateViews } from "../../../worker/sdk/views/volume.ts";
import { verified } from "../../../worker/sdk/volume-operations/archive.ts";
import { moveVolume } from "../../../worker/sdk/volume-operations/move.ts";
import { described, hostOf } from "../../../worker/sdk/volume-operations/names.ts";
import { counterpartOf, untilCreated } from "../../../worker/sdk/volume-operations/replace.ts";
import { type MeasuredVolume, usedText, withUsage } from "../../../worker/sdk/volume-usage.ts";
import { formatAmount } from "../../../worker/std/readable.ts";
import { confirmOrFail, printDone, yesFlag } from "../toolkit/change.ts";
import {
  type CommandContext,
  defineCommand,
  fail,
  failUsage,
  oneOperand,
  someOperands,
} from "../toolkit/command.ts";
import { defineList } from "../toolkit/list/list-command.ts";
import { printListing } from "../toolkit/list/listing.ts";
import { agentIdOf } from "../toolkit/lookup/known-agents.ts";
import { withPrompts } from "../toolkit/operation-callbacks.ts";
import { counted, printPage, warn } from "../toolkit/terminal/print.ts";
import { PART_SUFFIX } from "./files/download.ts";
import { backupCommands } from "./volume-backups.ts";

const NAMING = `VOLUME is a name from "rimrock volume list", or the ID of a service with only one volume.`;
const oneVolume = { kind: "words", placeholder: "VOLUME" } as const;
const volumeAndFile = { kind: "words", placeholder: "VOLUME FILE" } as const;

export const volumeColumns = {
  NAME: ({ name }) => name,
  STATE: ({ state }) => state,
  HOST: hostOf,
  SIZE: ({ size_mb }) => formatAmount("disk", size_mb),
  MEMBER: ({ member }) => String(member ?? ""),
  BACKUP: ({ last_backup = "" }) => last_backup,
  REASON: ({ why, recovery }) => why ?? recovery ?? "",
} satisfies Columns<Volume>;

const list = defineList({
  name: "volume list",
  changedBy: [],
  summary: "List the persistent volumes of services",
  description: statesHelp(volumeStateViews),
  rejectsEmptyFlags: true,
  flags: {
    service: {
      kind: "text",
      placeholder: "SERVICE",
      help: "only volumes of this service or project",
    },
    agent: { kind: "text", placeholder: "AGENT", help: "only volumes on this agent" },
  },
  examples: ["rimrock volume list", "rimrock volume list --service /shop/db -o name"],
  run: async ({ service, agent }, context) => {
    const { operator } = context;
    const { NAME, STATE, HOST, SIZE, ...others } = volumeColumns;
    const volumes = await allPages<"volumes", Volume>("volumes", (page) =>
      operator.volumes.list({ service, agent, ...page }),
    );
    const code = printListing<MeasuredVolume>(context, {
      items: context.output?.form === "name" ? volumes : await withUsage(operator, volumes),
      columns: { NAME, SERVICE: (it) => it.service, STATE, HOST, SIZE, USED: usedText, ...others },
      wide: {
        TEAM: ({ role }) => role,
        SINCE: ({ since }) => since,
        ID: ({ id }) => id,
        AGENT: (it) => shortId(it.agent_id),
      },
      empty: (service ?? agent) ? "no volumes match the filters" : "there are no volumes",
    });
    // One with a reason is unreachable, incomplete or may have newer data.
    const old = volumes.flatMap(({ stays_detached, why, name }) =>
      stays_detached && !why ? name : [],
    );
    if (old.length > 0 && !context.json && !context.output)
      warn(
        context,
        `no service uses ${counted(old.length, "detached volume")}; once you no longer need the data, run: rimrock volume delete ${old.join(" ")}`,
      );
    return code;
  },
});

const show = defineCommand({
  name: "volume show",
  summary: "Show a persistent volume",
  description: NAMING,
  operands: oneVolume,
  examples: ["rimrock volume show 4c1f09ab/data", "rimrock volume show /shop/db"],
  run: async (_values, context) => {
    const volume = await context.operator.volumes.get(oneOperand(context, "specify one volume"));
    const { id, name, service, state, member, path, role, since, why } = volume;
    const size = formatAmount("disk", volume.size_mb);
    const host = hostOf(volume);
    const facts = {
      reason: why ?? volume.recovery,
      service,
      member: member?.toString(),
      path,
      size,
      host,
      team: role,
      since,
      id,
    };
    const next = applicable([
      [
        state === "in-use",
        `service stop ${service} --wait`,
        "stop the service to get a consistent backup",
      ],
      [state !== "creating", `volume download ${name} FILE`, "back up the volume"],
      [state === "kept", "service deploy FILE", `deploy ${service} again with this volume`],
      [state === "detached" && !why, `volume attach ${name}`, `attach the volume to ${service}`],
    ]);
    const title = `volume ${name} is ${state}`;
    return printPage({ title, facts, tables: [], next, json: volume }, context);
  },
});

const download = defineCommand({
  name: "volume download",
  summary: "Save a volume's content as a gzipped tar archive",
  description: `The archive preserves file owners, modes, times and links. Use - as FILE to write to standard
output. Stop the service first: a copy of a running database is not a usable backup.

${NAMING}`,
  flags: {
    live: { kind: "switch", help: "copy the volume while in use; files may be inconsistent" },
    force: { kind: "switch", help: "replace the file if it exists" },
  },
  operands: volumeAndFile,
  examples: ["rimrock volume download /shop/db db.tar.gz"],
  run: async ({ live, force }, context) => {
    const { operator, terminal } = context;
    const [name, file] = volumeAndFileIn(context, "- for standard output");
    if (file === "-" && context.keyboard.size() !== undefined)
      failUsage("cannot write an archive to a terminal; specify a file, or redirect the output");
    if (file !== "-" && !force && existsSync(file))
      fail(`${file} already exists; specify another file, or overwrite it with --force`);
    const volume = await operator.volumes.get(name, { use: live ? "download-live" : "download" });
    const archive = verified(await operator.volumes.download(volume.id, { live }), volume);
    if (file === "-") {
      for await (const piece of archive) terminal.out(piece);
      return 0;
    }
    const bytes = await saveWhole(archive, file);
    const size = formatAmount("disk", bytes / 1_048_576);
    const done = `Saved volume ${volume.name} of ${volume.service} as ${file} (${size}).`;
    return printDone(context, done, { volume, file, bytes });
  },
});

const upload = defineCommand({
  name: "volume upload",
  summary: "Replace a volume's content with a tar archive",
  description: `The archive may be gzipped. Use - as FILE to read standard input. The volume must not be in
use. Its content is replaced only after the whole archive has arrived, so the agent needs disk
space for both the old and the new files.

${NAMING}`,
  flags: yesFlag,
  operands: volumeAndFile,
  examples: ["rimrock volume upload 4c1f09ab/data db.tar.gz"],
  run: async ({ yes }, context) => {
    const { operator, keyboard } = context;
    const [name, file] = volumeAndFileIn(context, "- for standard input");
    if (file === "-" && keyboard.isTerminal)
      failUsage("pipe an archive to standard input, or specify a file");
    const volume = await operator.volumes.get(name, { use: "upload" });
    const handle = file === "-" ? undefined : await open(file);
    try {
      if (!yes) await confirmOrFail(context, `Replace all files in ${described(volume)}?`);
      const archive = handle?.createReadStream({ highWaterMark: 1_048_576 }) ?? keyboard.bytes();
      const uploaded = await operator.volumes.upload(volume.id, archive);
      for (const warning of uploaded.warnings ?? []) warn(context, warning);
      const files = counted(uploaded.entries ?? 0, "file");
      return printDone(context, `Restored ${files} into ${described(volume)}.`, uploaded);
    } finally {
      await handle?.close();
    }
  },
});

const create = defineCommand({
  name: "volume create",
  summary: "Create empty, detached volumes for a service on another agent",
  description: `Prints the names of the new volumes, and reserves resources for one instance on the agent.
Includes the service's shared volumes, and those that must be on one agent with them. To restore
an archive, upload it to the new volume, and attach that.`,
  flags: {
    agent: { kind: "text", placeholder: "AGENT", help: "agent to create the volumes on" },
    member: {
      kind: "integer",
      placeholder: "N",
      help: "instance number, if the service is a set (like a StatefulSet)",
      minimum: 0,
    },
  },
  operands: { kind: "words", placeholder: "SERVICE" },
  examples: ["rimrock volume create /shop/db --agent node2"],
  run: async ({ agent: word, member }, context) => {
    const { operator } = context;
    const service = oneOperand(context, "specify one service");
    const agent = await agentIdOf(operator, word ?? failUsage("specify an agent with --agent"));
    const { volumes: asked } = await operator.volumes.create(service, { agent, member });
    const names = asked.map(({ name }) => name);
    if (asked.length > 1)
      warn(
        context,
        "Attaching one of these empty volumes attaches all, so upload to each of them.",
      );
    const volumes = await untilCreated({ operator }, asked);
    const pending = volumes.find(({ state }) => state === "creating");
    if (pending === undefined) return printDone(context, names.join("\n"), { volumes });
    return fail(
      `${pending.name} is still waiting. ${pending.why} ` +
        `To cancel the request, run: rimrock volume delete ${names.join(" ")}`,
    );
  },
});

const move = defineCommand({
  name: "volume move",
  summary: "Move a volume and its services to another agent",
  description: `Stops the instances that use the volume, copies it, and starts them on the other agent. Volumes
that must be on one agent move together. The old copies are kept, detached. If the command is
interrupted before the copy is attached, they start again where they were, and you can repeat it.

${NAMING}`,
  flags: {
    agent: {
      kind: "text",
      placeholder: "AGENT",
      help: 'agent to move the volume to, or "auto" for one with room',
    },
    ...yesFlag,
  },
  operands: oneVolume,
  examples: ["rimrock volume move /shop/db --agent node2"],
  run: async ({ agent: word, yes }, context) => {
    const { operator } = context;
    const name = oneOperand(context, "specify one volume");
    const agent =
      word === "auto"
        ? word
        : await agentIdOf(operator, word ?? failUsage("specify an agent with --agent"));
    const moved = await withPrompts(context, { yes }, (callbacks) =>
      moveVolume(operator, name, { ...callbacks, agent }),
    );
    const [volume] = moved.volumes;
    if (volume && moved.replaced.length === 0)
      return printDone(context, `Volume ${volume.name} is already on ${hostOf(volume)}.`, moved);
    const lines = moved.volumes.map((it) => `Attached ${described(it)}.`);
    const old = moved.replaced.map((it) => it.name).join(" ");
    const left = moved.replaced.filter((it) => !counterpartOf(it, moved.volumes));
    for (const it of left)
      lines.push(
        `${it.name} was not mounted, so it was not copied: it exists only on ${hostOf(it)}.`,
      );
    if (left.length === 0)
      lines.push(`The old data is kept. To delete it, run: rimrock volume delete ${old}`);
    return printDone(context, lines.join("\n"), moved);
  },
});

const folderFlag = (help: string) => ({ kind: "text", placeholder: "PATH", help }) as const;

const renameCommand = defineCommand({
  name: "volume rename",
  summary: "Give a volume another name, project or service, without copying its data",
  description: `Run it before or after you apply the definition with the new name; a plan that would leave data
behind prints the command. Services that mount the old name are stopped until you apply. Services
that mount the new name restart on the data, and the volume that they had is kept, detached.
If the command is interrupted, repeat it.

${NAMING}`,
  flags: {
    group: {
      kind: "text",
      placeholder: "PROJECT",
      help: "make it a shared volume of this project (default: its own project)",
    },
    service: { kind: "text", placeholder: "SERVICE", help: "make it this service's own volume" },
    instance: {
      kind: "text",
      placeholder: "NAME",
      help: "instance that gets it, if the service has several",
    },
    role: {
      kind: "text",
      placeholder: "TEAM",
      help: "team of the services that will mount it, if that differs",
    },
    "from-folder": folderFlag("take only this folder of the volume (the old mount's subPath)"),
    "to-folder": folderFlag("put the files in this folder (the new mount's subPath)"),
    ...yesFlag,
  },
  operands: { kind: "words", placeholder: "VOLUME NAME" },
  examples: [
    "rimrock volume rename 4c1f09ab/data pgdata",
    "rimrock volume rename 4c1f09ab/data data --project /store",
    "rimrock volume rename 4c1f09ab/data data --service /shop/postgres",
  ],
  run: async ({ yes, "from-folder": from_folder, "to-folder": to_folder, ...target }, context) => {
    const [id, name, extra] = context.operands.words;
    if (!id || !name || extra !== undefined) return failUsage("specify a volume and its new name");
    const { group, service, instance, role } = target;
    const asked = { id, name, group, service, instance, role, from_folder, to_folder };
    const { renameVolume } = await import("../../../worker/sdk/volume-operations/rename.ts");
    const done = await withPrompts(context, { yes }, (callbacks) =>
      renameVolume(context.operator, asked, callbacks),
    );
    const [old, { stopped }] = [done.replaced.map((it) => it.name).join(" "), done];
    const lines = [
      `Renamed ${id} to ${described(done.volume)}.`,
      old &&
        `The files that this replaced are kept, detached. To delete them, run: rimrock volume delete ${old}`,
      stopped.length > 0 &&
        `Stopped ${stopped.join(", ")}. Now apply the definition with the new name.`,
    ];
    return printDone(context, lines.filter(Boolean).join("\n"), done);
  },
});

const attach = defineCommand({
  name: "volume attach",
  summary: "Attach a detached volume to its service",
  description: `A new instance on the volume's agent replaces a stopped or unreachable instance. The replaced
instance's volumes are detached and keep their data; attach them again to undo the change.
A shared volume replaces its project's volume of the same name, whose services must be stopped or
unreachable. Volumes that were created or detached together are attached together.`,
  flags: {
    instance: {
      kind: "text",
      placeholder: "NAME",
      help: "instance to replace, if the service has several",
    },
  },
  operands: oneVolume,
  examples: ["rimrock volume attach 4c1f09ab/data"],
  run: async ({ instance }, context) => {
    const name = oneOperand(context, "specify one volume");
    await confirmEmptyVolumes(context, name);
    const attached = await context.operator.volumes.attach(name, { instance });
    const lines = attached.volumes.map((volume) => `Attached ${described(volume)}.`);
    return printDone(context, lines.join("\n"), attached);
  },
});

/** The size of an empty directory on ext4. */
const EMPTY_MB = 4 / 1_024;

/** Notices an upload that was forgotten for one of the volumes that are attached together. */
async function confirmEmptyVolumes(context: CommandContext, name: string): Promise<void> {
  const { operator } = context;
  const { service, instance_id, state } = await operator.volumes.get(name);
  if (state !== "detached") return;
  const all = await allPages<"volumes", Volume>("volumes", (page) =>
    operator.volumes.list({ service, ...page }),
  );
  const together = all.filter((it) => it.instance_id === instance_id);
  if (together.length < 2) return;
  const measured = await withUsage(operator, together);
  const empty = measured.filter(({ used_mb = Infinity }) => used_mb <= EMPTY_MB);
  if (empty.length === 0 || empty.length === measured.length) return;
  for (const it of empty)
    warn(
      context,
      `${it.name} appears to be empty, and is attached together with the others; to fill it, run: rimrock volume upload ${it.name} FILE`,
    );
  await confirmOrFail(context, "Attach the volumes anyway?");
}

const remove = defineCommand({
  name: "volume delete",
  summary: "Delete unused volumes and their data",
  description: `Also frees the resources reserved for the volumes' instance. All volumes of an instance must
be deleted together, so specify all of them.`,
  flags: yesFlag,
  operands: { kind: "words", placeholder: "VOLUME..." },
  examples: ["rimrock volume delete 4c1f09ab/data"],
  run: async ({ yes }, context) => {
    const { operator } = context;
    const { volumes } = await operator.volumes.delete(someOperands(context, "volume"), {
      plan: true,
    });
    if (!yes)
      await confirmOrFail(context, `Permanently delete ${volumes.map(described).join(", ")}?`);
    const deleted = await operator.volumes.delete(volumes.map(({ id }) => id));
    const lines = deleted.volumes.map((volume) => `Deleted ${described(volume)}.`);
    return printDone(context, lines.join("\n"), deleted);
  },
});

export const volumeCommands = [
  ...[list, show, download, upload, move, renameCommand, create, attach, remove],
  ...backupCommands,
];

function volumeAndFileIn({ operands }: CommandContext, dash: string): readonly [string, string] {
  const [name, file, extra] = operands.words;
  return name && file && extra === undefined
    ? [name, file]
    : failUsage(`specify a volume and a file, or ${dash}`);
}

/** An earlier backup of that name stays until the new one is complete. Returns the size. */
async function saveWhole(archive: AsyncIterable<Uint8Array>, file: string): Promise<number> {
  const part = `${file}${PART_SUFFIX}`;
  await rm(part, { force: true });
  const output = createWriteStream(part, { flags: "wx", mode: 0o600, flush: true });
  try {
    await pipeline(Readable.from(archive), output);
    await rename(part, file);
    return output.bytesWritten;
  } finally {
    await rm(part, { force: true });
  }
}
