import { existsSync, readFileSync } from "node:fs";
import { parse, resolve } from "node:path";
import type { ListedJob } from "../../../../worker/protocol/jobs/answers.ts";
import { SchedulerError } from "../../../../worker/sdk/error.ts";
import { allPages } from "../../../../worker/sdk/pages.ts";
import {
  type CommandContext,
  defineCommand,
  type Flags,
  type FlagValues,
  fail,
  failUsage,
  orFail,
  someOperands,
} from "../../toolkit/command.ts";
import { readText } from "../../toolkit/definitions/definition-file.ts";
import { lastOf } from "../../toolkit/lookup/names.ts";
import { printable, printJson, warn } from "../../toolkit/terminal/print.ts";
import { crontabForms, type Entry, namePart, parseCrontab } from "./crontab.ts";
import { settingFlags, settingsOf, zoneFlag } from "./definition.ts";
import { saveFlags, saveJobs } from "./save.ts";

const CRONTAB_BYTES = 1024 * 1024;
const SYSTEM_PATH = /\/(etc\/crontab|cron\.d\/[^/]+)$/;
const PASSWD = "/etc/passwd";

const flags = {
  form: {
    kind: "text",
    placeholder: "KIND",
    choices: crontabForms,
    help: "crontab format (system has a user column)",
  },
  prefix: {
    kind: "text",
    placeholder: "NAME",
    help: "prefix of the job names (default: the file name)",
  },
  zone: { ...zoneFlag.zone, help: "time zone if CRON_TZ is unset (default: local)" },
  print: { kind: "switch", help: "only print the definitions, for use with job create" },
  replace: { kind: "switch", help: "replace existing jobs with the same names" },
  ...saveFlags,
  ...settingFlags,
} as const satisfies Flags;

interface Imported extends Entry {
  readonly file: string;
  readonly prefix: string;
}

export const importCrontab = defineCommand({
  name: "job import",
  summary: "Import a crontab, creating one job per line",
  description: `/etc/crontab and files in cron.d are read in the system format, which has a user column. Use -
to read standard input. If any line is invalid, no jobs are saved.

Unlike in cron, a job skips a run while the previous run is still active, has a memory limit,
and can run on any agent. To change this, use --overlap, --mem and --agent.`,
  flags,
  operands: { kind: "words", placeholder: "FILE..." },
  examples: [
    "rimrock job import /etc/cron.d/certbot --agent web1 --plan",
    "rimrock job import - --prefix ada --user ada --paused",
  ],
  run: async (values, context) => {
    const entries = await readCrontabs(context, values);
    // The output of --print refers to uploaded files too, so only --plan skips the upload.
    const settings = await settingsOf({ ...values, name: "the crontab" }, context);
    const jobs = entries.map(({ job, prefix }) => ({
      ...settings,
      ...job,
      user: settings.user ?? job.user,
      env: { ...job.env, ...settings.env },
      labels: { crontab: prefix },
    }));
    printNotes(context, entries);
    if (jobs.some(({ user }) => !user))
      warn(context, "without --user, the jobs run as the same user as the agent process");
    if (settings.constraints?.length === 0 && settings.mem === undefined)
      warn(
        context,
        "unlike in cron, the jobs can run on any agent and have a small default memory limit; see --agent and --mem",
      );
    if (values.print) return printJson(context, jobs);
    await reportLeftovers(context, entries);
    const review = (updated: readonly string[]) =>
      updated.length === 0 || values.replace || values.plan
        ? []
        : fail(
            `this would overwrite the existing jobs ${lastOf(updated, 10)}; use --replace, or another --prefix`,
          );
    return await saveJobs(context, values, JSON.stringify(jobs), review).catch((error) => {
      const entry =
        SchedulerError.is(error) &&
        entries.find(({ job }) => error.message.includes(`'${job.name}'`));
      return entry
        ? fail(printable(`${entry.file}: line ${entry.line}: ${error.message}`))
        : Promise.reject(error);
    });
  },
});

async function readCrontabs(
  context: CommandContext,
  values: FlagValues<typeof flags>,
): Promise<readonly Imported[]> {
  const paths = someOperands(context, "crontab, or - for standard input");
  if (values.prefix === "")
    failUsage("--prefix is empty; give it a value, or omit it to use the file name");
  const zone =
    values.zone ??
    Intl.DateTimeFormat().resolvedOptions().timeZone ??
    failUsage("cannot determine this machine's time zone; specify --zone");
  const accounts = existsSync(PASSWD) ? readFileSync(PASSWD, "utf8").match(/^[^:\n]+/gm) : [];
  const users = new Set(["root", ...(accounts ?? [])]);
  let entries: readonly Imported[] = [];
  for (const path of paths) {
    const file = path === "-" ? "standard input" : path;
    const own = namePart(parse(path).name) || "cron";
    const prefix =
      values.prefix && paths.length > 1 ? `${values.prefix}-${own}` : (values.prefix ?? own);
    const form =
      crontabForms.find((it) => it === values.form) ??
      (SYSTEM_PATH.test(resolve(path)) ? "system" : undefined);
    const parsed = parseCrontab(await readText(context, path, CRONTAB_BYTES), {
      form,
      prefix,
      zone,
      users,
    });
    const found = orFail(parsed, (problem) => fail(`${file}: ${problem}`));
    entries = entries.concat(found.map((entry) => ({ ...entry, file, prefix })));
  }
  return entries.length > 0
    ? entries
    : fail("the crontab has no line with a schedule and a command");
}

/** Each note once, with its places. */
function printNotes(context: CommandContext, entries: readonly Imported[]): void {
  for (const note of new Set(entries.flatMap(({ notes }) => notes))) {
    const places = entries.flatMap(({ notes, file, line }) =>
      notes.includes(note) ? `${file}:${line}` : [],
    );
    warn(context, `${note} (${printable(lastOf(places, 3))})`);
  }
}

/** The jobs of an earlier import whose lines are gone would go on running. */
async function reportLeftovers(
  context: CommandContext,
  entries: readonly Imported[],
): Promise<void> {
  const names = new Set(entries.map(({ job }) => job.name));
  for (const text of new Set(entries.map(({ prefix }) => prefix))) {
    const stored = await allPages<"jobs", ListedJob>("jobs", (page) =>
      context.operator.jobs.list({ text, ...page }),
    );
    const left = stored.flatMap(({ name, labels }) =>
      labels.crontab === text && !names.has(name) ? name : [],
    );
    if (left.length > 0)
      warn(
        context,
        `some jobs from an earlier import are no longer in the crontab; to delete them, run: rimrock job delete ${left.join(" ")}`,
      );
  }
}
