import { existsSync, readFileSync } from "node:fs";
import { parse, resolve } from "node:path";
import type { ListedJob } from "../../../../worker/protocol/jobs/answers.ts";
import { SchedulerError } from "../../../../worker/sdk/error.ts";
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
import { readText } from "../../toolkit/definition-file.ts";
import { allPages } from "../../toolkit/list/pages.ts";
import { lastOf } from "../../toolkit/names.ts";
import { printable, printJson, warn } from "../../toolkit/print.ts";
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
    help: "system: a user precedes each command",
  },
  prefix: { kind: "text", placeholder: "NAME", help: "begins the names (default: the file's)" },
  zone: { ...zoneFlag.zone, help: "time zone without CRON_TZ (default: this machine's)" },
  print: { kind: "switch", help: "only print the definitions, to edit them for job add" },
  replace: { kind: "switch", help: "replace jobs of the same names" },
  ...saveFlags,
  ...settingFlags,
} as const satisfies Flags;

interface Imported extends Entry {
  readonly file: string;
  readonly prefix: string;
}

export const importCrontab = defineCommand({
  name: "job import",
  summary: "Make a job of each line of a crontab",
  description: `/etc/crontab and the files of cron.d are read in the system form. - reads standard input.
All lines are saved, or none. Unlike cron, a job skips a due time while it is still
running, has a memory limit, and runs on any agent: see --overlap, --mem and --agent.`,
  flags,
  operands: { kind: "words", placeholder: "FILE..." },
  examples: [
    "rimrock job import /etc/cron.d/certbot --agent web1 --plan",
    "rimrock job import - --prefix ada --user ada --paused",
  ],
  run: async (values, context) => {
    const entries = await readCrontabs(context, values);
    const settings = settingsOf(values);
    const jobs = entries.map(({ job, prefix }) => ({
      ...settings,
      ...job,
      user: settings.user ?? job.user,
      env: { ...job.env, ...settings.env },
      labels: { crontab: prefix },
    }));
    printNotes(context, entries);
    if (jobs.some(({ user }) => !user))
      warn(context, "without --user, the jobs run as the agent's own user");
    if (settings.constraints?.length === 0 && settings.mem === undefined)
      warn(
        context,
        "unlike in cron, the jobs run on any agent and with little memory: see --agent and --mem",
      );
    if (values.print) return printJson(context, jobs);
    await reportLeftovers(context, entries);
    const review = (updated: readonly string[]) =>
      updated.length === 0 || values.replace || values.plan
        ? []
        : fail(`this would change ${lastOf(updated, 10)}; give --replace, or another --prefix`);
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
  if (values.prefix === "") failUsage("--prefix is empty");
  const zone =
    values.zone ??
    Intl.DateTimeFormat().resolvedOptions().timeZone ??
    failUsage("this machine's time zone has no name: give --zone");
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
  return entries.length > 0 ? entries : fail("no line has a schedule and a command");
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
        `an earlier import has further jobs, which stay until: rimrock job delete ${left.join(" ")}`,
      );
  }
}
