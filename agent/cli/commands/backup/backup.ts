/** `rimrock cluster export`, `import`, `restore` and `delete`: see docs/guides/backup.md. */

import { randomBytes } from "node:crypto";
import { createReadStream, statSync } from "node:fs";
import { IMPORT_WAIT_MS } from "../../../../worker/protocol/jobs/import-wait.ts";
import type * as rimrock from "../../../../worker/protocol/rimrock/operator.ts";
import { SchedulerError } from "../../../../worker/sdk/error.ts";
import { Operator } from "../../../../worker/sdk/operator.ts";
import { defined } from "../../../../worker/std/assert.ts";
import { parseDurationMs } from "../../../../worker/std/duration.ts";
import { confirmOrFail, printDone, yesFlag } from "../../toolkit/change.ts";
import {
  type CommandContext,
  defineCommand,
  fail,
  failUsage,
  oneOperand,
} from "../../toolkit/command.ts";
import { clusterUrl, deploymentUrl } from "../../toolkit/connection/cluster-url.ts";
import { counted, printable, warn } from "../../toolkit/terminal/print.ts";
import { type BackupSource, checkedLines, summarize, writeWhole } from "./file.ts";
import { type Inventory, missingParts } from "./inventory.ts";
import { backupKey, passphraseFlag, readNewPassphrase, readPassphrase } from "./key.ts";
import { SavedBlobs } from "./saved-blobs.ts";

/** A call may wait for a large master to restart. An export may stall for as long. */
const CALL_TIMEOUT_MS = 120_000;

const exportFile = defineCommand({
  name: "cluster export",
  summary: "Back up the cluster's state to a file",
  description: `Writes a consistent snapshot while the cluster keeps running. With --secrets, which requires the
administrator token, the file also contains task secrets and password hashes, and is encrypted
with a passphrase.

Built images and uploaded files are saved, unencrypted, in the directory FILE.blobs. The command
names each definition that could not start from this backup alone.`,
  flags: {
    secrets: { kind: "switch", help: "include secrets, and encrypt the file with a passphrase" },
    ...passphraseFlag,
  },
  operands: { kind: "words", placeholder: "FILE" },
  examples: [
    "rimrock cluster export today.backup",
    "rimrock cluster export --cluster blue --secrets blue.backup",
  ],
  run: async ({ secrets, "passphrase-file": passphraseFile }, context) => {
    const file = fileOperand(context);
    if (!secrets && passphraseFile !== undefined) failUsage("--passphrase-file requires --secrets");
    const salt = randomBytes(16).toString("hex");
    const message = secrets
      ? { salt, key: backupKey(await readNewPassphrase(context, passphraseFile), salt) }
      : {};
    const refuse = (why: string) => fail(`the export failed, and ${file} was not changed: ${why}`);
    const { records, unopened, inventory } = await writeWhole(context, file, (write, signal) =>
      summarize(
        {
          bytes: download(context, message, { signal, refuse }),
          keyOf: async () => message.key,
          refuse,
        },
        write,
      ),
    );
    for (const name of unopened)
      warn(
        context,
        `secret ${name} is not in the backup: it was encrypted with a root secret ` +
          `(the master key) that is no longer valid; store it again with: rimrock secret set ${name}`,
      );
    const saved = new SavedBlobs(context, file);
    const missing = await missingParts(inventory, inventory.secrets, (it) => saved.save(it));
    warnOfMissing(context, missing, "the backup");
    const blobs = saved.removeUnused();
    if (secrets && blobs > 0)
      warn(context, `the built images and uploads in ${saved.directory} are not encrypted`);
    const beside =
      blobs > 0 ? `; keep it with ${saved.directory}, which has the built images and uploads` : "";
    const sentence = `exported ${counted(records, "record")} to ${file}, ${secrets ? "with" : "without"} secrets`;
    return printDone(context, sentence + beside, {
      file,
      records,
      secrets,
      unopened,
      blobs,
      missing,
    });
  },
});

const importFile = defineCommand({
  name: "cluster import",
  summary: "Replace the cluster's state with a backup file",
  description: `Requires the administrator token. The file can be an export of any cluster, even from another
Rimrock installation. Running tasks keep running, and valid credentials stay valid. Agents and
frameworks (schedulers) are disconnected and must register again; agents do so automatically.

Uploads the images and files in FILE.blobs, and names each definition that cannot start. Runs with
waiting instances are held, because those may have run since the export.`,
  flags: {
    "resume-runs": {
      kind: "switch",
      help: "start waiting run instances, even if they may run twice",
    },
    check: { kind: "switch", help: "verify the file without importing it" },
    ...passphraseFlag,
    ...yesFlag,
  },
  operands: { kind: "words", placeholder: "FILE" },
  examples: [
    "rimrock cluster import --cluster green blue.backup",
    "rimrock cluster import --check today.backup",
  ],
  run: async (
    { check, yes, "resume-runs": resumes, "passphrase-file": passphraseFile },
    context,
  ) => {
    const file = fileOperand(context);
    if (!statSync(file, { throwIfNoEntry: false })?.isFile()) fail(`there is no file ${file}`);
    let key: Uint8Array | undefined;
    const open = (): BackupSource => ({
      bytes: createReadStream(file),
      keyOf: async (salt) => {
        key ??= backupKey(await readPassphrase(context, passphraseFile), salt);
        return key;
      },
      refuse: (why) => fail(`cannot import ${file}: ${why}`),
    });
    const { header, records, inventory } = await summarize(open());
    const { cluster, created } = defined(header, "a verified file has its header");
    const origin = `the backup of cluster ${cluster} from ${created}`;
    const saved = new SavedBlobs(context, file);
    if (check) {
      const missing = await missingParts(inventory, inventory.secrets, (it) => saved.has(it));
      warnOfMissing(context, missing, "the backup");
      return printDone(context, `${file} is valid: it contains ${origin}`, {
        file,
        cluster,
        created,
        records,
        missing,
      });
    }
    if (inventory.has("service"))
      warn(
        context,
        `unless the cluster already has services, they return to their versions of ${created}, while ` +
          "volumes keep their newer data; apply any newer definitions before the agents reconnect",
      );
    const withVolumes = inventory.servicesWithVolumes();
    if (withVolumes.length > 0)
      warn(
        context,
        `an older version may damage newer data, so check these services with volumes: ${printable(withVolumes.join(", "))}`,
      );
    if (inventory.hasJobs && !inventory.wasDeactivated)
      warn(
        context,
        `imported jobs start new runs after ${IMPORT_WAIT_MS / 1_000} s; so that none runs twice, connect the ` +
          "agents within that time, and pause each job in the old cluster with: rimrock job pause NAME",
      );
    if (!yes)
      await confirmOrFail(context, `Replace the state of ${context.master.url} with ${origin}?`);
    const census = await upload(context, open());
    const { secrets = [] } = await patientOperator(context).secrets.list();
    const names = new Set(secrets.map(({ name }) => name));
    const missing = await missingParts(inventory, names, (it) => saved.upload(it));
    warnOfMissing(context, missing, "the cluster");
    if (missing.length > 0)
      warn(
        context,
        "store missing secrets with 'rimrock secret set'; for anything else, apply the definition's file again",
      );
    const held_runs = await settleRuns(context, inventory, { resumes });
    const result = {
      ...census,
      ...(missing.length > 0 && { missing }),
      ...(held_runs.length > 0 && { held_runs }),
    };
    return printCensus(context, `imported ${origin}`, result);
  },
});

const restore = defineCommand({
  name: "cluster restore",
  summary: "Restore the cluster's state to a time in the last 30 days",
  description: `Requires the administrator token, and works only on Cloudflare, not with "rimrock start".
Running tasks, valid credentials and the audit log are kept. Agents and frameworks are
disconnected and must register again; agents do so automatically.`,
  flags: {
    to: {
      kind: "text",
      placeholder: "TIME",
      help: "timestamp with a time zone, or an age like 15m",
    },
    undo: { kind: "switch", help: "undo the last restore" },
    ...yesFlag,
  },
  examples: [
    "rimrock cluster restore --to 2026-12-24T18:00Z",
    "rimrock cluster restore --to 15m",
    "rimrock cluster restore --undo",
  ],
  run: async ({ to, undo, yes }, context) => {
    if (undo === (to !== undefined)) failUsage("specify either --to TIME or --undo");
    const toMs = to === undefined ? undefined : parseTime(to);
    const when =
      toMs === undefined ? "the moment before the last restore" : new Date(toMs).toISOString();
    if (!yes)
      await confirmOrFail(context, `Restore the state of ${context.master.url} to ${when}?`);
    const message = toMs === undefined ? { undo } : { to: toMs / 1_000 };
    const census = await patientOperator(context).backups.restore(message);
    return printCensus(context, `restored to ${when}`, census);
  },
});

const remove = defineCommand({
  name: "cluster delete",
  summary: "Permanently delete a cluster",
  description: `Requires the administrator token. Deletes the cluster's state, credentials, secrets, hostnames
and OIDC issuer rules. If the command is interrupted, run it again to finish.`,
  flags: {
    force: {
      kind: "switch",
      help: "delete even with running tasks; you must stop them on their machines",
    },
    ...yesFlag,
  },
  operands: { kind: "words", placeholder: "NAME" },
  examples: ["rimrock cluster delete blue"],
  run: async ({ force, yes }, context) => {
    const name = oneOperand(context, "specify one cluster name");
    const url = clusterUrl(context.master.url, name);
    if (!yes)
      await confirmOrFail(context, `Permanently delete the cluster at ${url} and all its data?`);
    // The cluster's own address stops working half way.
    await patientOperator(context, deploymentUrl(url)).clusters.delete(name, { force });
    return printDone(context, `deleted cluster ${name}`, { name });
  },
});

function patientOperator({ transport, master }: CommandContext, url = master.url): Operator {
  return new Operator({ master: url, transport, callTimeoutMs: CALL_TIMEOUT_MS });
}

function fileOperand(context: CommandContext): string {
  const file = oneOperand(context, "specify one backup file");
  return file === "-" || file === ""
    ? failUsage("specify a file path: backups cannot use standard input or output")
    : file;
}

async function* download(
  context: CommandContext,
  message: rimrock.Export,
  { signal, refuse }: { readonly signal: AbortSignal } & Pick<BackupSource, "refuse">,
): AsyncGenerator<Uint8Array, void> {
  const stop = new AbortController();
  signal.addEventListener("abort", () => stop.abort(signal.reason));
  const stall = setTimeout(
    () => stop.abort(new Error("the master stopped sending data")),
    CALL_TIMEOUT_MS,
  );
  try {
    const { body } = await patientOperator(context).backups.export(message, {
      signal: stop.signal,
    });
    for await (const piece of body ?? []) {
      stall.refresh();
      yield piece;
    }
  } catch (error) {
    if (SchedulerError.is(error) || !(error instanceof Error)) throw error;
    refuse(error.message);
  } finally {
    clearTimeout(stall);
  }
}

async function upload(context: CommandContext, source: BackupSource): Promise<rimrock.Census> {
  const { backups } = patientOperator(context);
  let census: rimrock.Census | undefined;
  for await (const { part, ...line } of checkedLines(source))
    census = await backups.importLine(line);
  return defined(census, "a verified file has its end");
}

function warnOfMissing(context: CommandContext, missing: readonly string[], place: string): void {
  for (const message of missing) warn(context, `${printable(message)}, which ${place} lacks`);
}

/** Returns the IDs of the runs that stay held. */
async function settleRuns(
  context: CommandContext,
  inventory: Inventory,
  { resumes }: { readonly resumes: boolean },
): Promise<readonly string[]> {
  if (!inventory.has("run")) return [];
  const operator = patientOperator(context);
  const ids: string[] = [];
  let cursor: string | undefined;
  do {
    const page = await operator.call("GET /runs", { state: "stuck", cursor });
    for (const { id, held } of page.runs.filter((it) => it.held)) {
      // The export cannot tell a planned move from maintenance after which the agents went on.
      if (!resumes && inventory.wasDeactivated)
        warn(
          context,
          `run ${id} is resumed, because all agents were deactivated at the export; ` +
            `if it has made progress since, cancel it before you reactivate them: rimrock runs kill ${id}`,
        );
      if (resumes || inventory.wasDeactivated) await operator.runs.retry(id);
      else {
        ids.push(id);
        warn(context, `run ${id} is held. ${held}`);
      }
    }
    cursor = page.next;
  } while (cursor);
  return ids;
}

function printCensus(context: CommandContext, done: string, census: rimrock.Census): number {
  const counts = (["agent", "framework", "task", "credential"] as const).map((noun) =>
    counted(census[`${noun}s`], noun),
  );
  return printDone(context, `${done}: ${counts.join(", ")}`, census);
}

/** Demands a zone: a guess would take the cluster to the wrong hour. */
function parseTime(text: string): number {
  const ago = parseDurationMs(text.replace(/\s+ago$/, ""));
  const [, day] =
    /^(\d{4}-\d\d-\d\d)[T ]\d\d:\d\d(?::\d\d(?:\.\d+)?)?(?:Z|[+-]\d\d:?\d\d)$/i.exec(text) ?? [];
  // `Date` would take February 30 for a day in March.
  const isDay = day !== undefined && new Date(day).toJSON()?.startsWith(day);
  const ms = ago.ok ? Date.now() - ago.value : Date.parse(isDay ? text : "");
  if (ms > 0) return ms;
  failUsage(
    `--to must be a timestamp with a time zone, like 2026-12-24T18:00Z, or an age like 15m, not "${text}"`,
  );
}

export const backupCommands = [remove, exportFile, importFile, restore];
