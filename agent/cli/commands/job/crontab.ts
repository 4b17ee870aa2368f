/** Turns a crontab(5) into jobs. The cluster checks their schedules. */

import type { JobDefinition } from "../../../../worker/protocol/jobs/job.ts";
import { err, ok, type Result } from "../../../../worker/std/result.ts";
import { shellCommand, shellQuoted } from "../../../../worker/std/shell-words.ts";

export const crontabForms = ["user", "system"] as const;

export interface CrontabOptions {
  /** The system form has a user before each command. Undefined: the user form, unless in doubt. */
  readonly form: (typeof crontabForms)[number] | undefined;
  /** Begins each job's name. */
  readonly prefix: string;
  /** Until a CRON_TZ. */
  readonly zone: string;
  /** Names that make a line look like the system form. */
  readonly users: ReadonlySet<string>;
}

export interface Entry {
  readonly line: number;
  readonly job: JobDefinition;
  /** Where the job differs from what its line may have meant. */
  readonly notes: readonly string[];
}

type Variables = Readonly<Record<string, string>>;

const SETTING = /^(["']?)([A-Za-z_][\w.-]*)\1[ \t]*=[ \t]*(.*)$/s;
/** cronie's leading dash only turns its log off. */
const ENTRY = /^-?(@\w+|[\d*~]\S*(?:\s+\S+){4})\s+(.+)$/s;
const WITH_USER = /^([A-Za-z_][\w.@-]*\$?)\s+(.+)$/s;
const SIXTH_FIELD = /^(?:[\d*?][\d*,/-]*|(?:(?:sun|mon|tue|wed|thu|fri|sat)[,-]?)+)(?:\s|$)/i;
/** Cron sets both variables, and agents set neither. The crontab's PATH may lack `id`. */
const FIND_HOME = "LOGNAME=$(command -p id -un); eval HOME=~$LOGNAME; export LOGNAME HOME; ";
/** Also `&>`, which dash reads as `&` and `>`. A match between quotes does no harm. */
const BACKGROUND = /(?<![&<>|])&(?!&)/;
const BOURNE_SHELL = /(^|\/)(a|ba|da|m?k|z)?sh$/;
const NAME_PART_LENGTH = 60;

/** The error is a sentence that names the line. */
export function parseCrontab(
  text: string,
  options: CrontabOptions,
): Result<readonly Entry[], string> {
  const entries: Entry[] = [];
  const variables = new Map<string, string>();
  const counts = new Map<string, number>();
  for (const [at, whole] of text.split(/\r\n?|\n/).entries()) {
    const written = whole.trim();
    if (written === "" || written.startsWith("#")) continue;
    const [, , variable, value = ""] = SETTING.exec(written) ?? [];
    if (variable !== undefined) {
      variables.set(variable, value.replace(/^(["'])(.*)\1$/s, "$2"));
      continue;
    }
    const entry = entryOf(written, Object.fromEntries(variables), options);
    if (!entry.ok) return err(`line ${at + 1} ${entry.error}`);
    const { job, notes } = entry.value;
    const count = (counts.get(job.name) ?? 0) + 1;
    counts.set(job.name, count);
    entries.push({
      line: at + 1,
      job: count === 1 ? job : { ...job, name: `${job.name}.${count}` },
      notes,
    });
  }
  return ok(entries);
}

/** Has no dots, which set off the numbers of namesakes. */
export function namePart(text: string): string {
  return (text.match(/\w+/g) ?? []).join("-").slice(0, NAME_PART_LENGTH);
}

function entryOf(
  written: string,
  variables: Variables,
  { form, prefix, zone, users }: CrontabOptions,
): Result<Omit<Entry, "line">, string> {
  const [, times, rest = ""] = ENTRY.exec(written) ?? [];
  if (times === undefined) return err("is neither NAME=VALUE nor five time fields and a command");
  if (SIXTH_FIELD.test(rest)) return err("has more than the five time fields of a crontab");
  const [, user = "", afterUser] = WITH_USER.exec(rest) ?? [];
  if (form === undefined && users.has(user))
    return err(
      `has "${user}", which may be a user or a command; specify --form system or --form user`,
    );
  const whole = form === "system" ? afterUser : rest;
  if (whole === undefined) return err("needs a user and a command, unless you specify --form user");
  if (whole.startsWith("-")) return err("has an option where its command should begin");
  const { command, input } = splitAtPercent(whole);
  if (command.trim() === "") return err("has no command");
  const { CRON_TZ, MAILTO, RANDOM_DELAY, ...env } = variables;
  const isAtBoot = times.toLowerCase() === "@reboot";
  const notes: readonly (readonly [applies: unknown, note: string])[] = [
    [
      isAtBoot,
      "@reboot is not supported, so this job only runs when started manually; run daemons as services",
    ],
    [
      input !== undefined,
      "as in cron, the text after % is the command's standard input; \\% is a percent sign",
    ],
    [
      command.includes("\\\\"),
      "\\\\ is kept unchanged, although some cron implementations read it as one backslash",
    ],
    [
      MAILTO,
      "MAILTO becomes the job's owner, but no email is sent; for notifications, see rimrock hook create",
    ],
    [RANDOM_DELAY, "RANDOM_DELAY is ignored, so the job starts without a random delay"],
    [
      env.TZ && env.TZ !== zone && !CRON_TZ,
      "TZ does not affect the schedule; to set its time zone, use CRON_TZ or --zone",
    ],
  ];
  const job: JobDefinition = {
    name: `${prefix}-${programOf(command)}`,
    schedule: isAtBoot ? undefined : { cron: times.replace(/\s+/g, " "), zone: CRON_TZ || zone },
    cmd: shellCommandOf(command, input, env),
    env: { ...env, ...(MAILTO !== undefined && { MAILTO }) },
    owner: MAILTO || undefined,
    ...(form === "system" && { user }),
  };
  return ok({ job, notes: notes.flatMap(([applies, note]) => (applies ? note : [])) });
}

/** The first % without a backslash begins the input, and each further one a line of it. */
function splitAtPercent(text: string): { command: string; input: string | undefined } {
  const [command = "", ...lines] = text
    .replace(/\\.|%/gs, (found) => (found === "%" ? "\n" : found.replace("\\%", "%")))
    .split("\n");
  return {
    command,
    input: lines.length === 0 ? undefined : lines.join("\n").replace(/[^\n]$/, "$&\n"),
  };
}

/**
 * Like cron, it starts in the home folder. Cron leaves background commands running, but the end of
 * a task kills them, so the shell waits for them.
 */
function shellCommandOf(
  written: string,
  input: string | undefined,
  { HOME, SHELL }: Variables,
): string {
  const start = `${HOME ? "" : FIND_HOME}cd; `;
  const shell = SHELL || "/bin/sh";
  const waits = BACKGROUND.test(written) && BOURNE_SHELL.test(shell);
  const command = waits ? `trap wait EXIT; ${written}` : written;
  if (shell === "/bin/sh" && input === undefined) return start + command;
  const feed = input === undefined ? "exec" : `printf %s ${shellQuoted(input)} |`;
  return `${start}${feed} ${shellCommand([shell])} -c ${shellQuoted(command)}`;
}

const NOT_THE_WORK = /^(\[\[?|test|cd|command|sleep|export|source|\.|fi)$/;
const BEFORE_THE_PROGRAM =
  /^(\w+=.*|-.*|\d+\w?|.*\.lock|[!{}]?|if|then|else|exec|(.*\/)?(env|(io)?nice|flock|timeout|chronic|(ba)?sh|python3?|perl|php|node))$/;

/** A guess that is good enough for a name: the first program that is not a guard or a wrapper. */
function programOf(command: string): string {
  const program = command
    .replace(/'[^']*'|"[^"]*"/g, "")
    .replace(/\$\([^()]*\)|\d?[<>]{1,2}&? ?[^\s;]+/g, "")
    .split(/[;&|()]/)
    .map((part) => part.split(/\s/).find((word) => !BEFORE_THE_PROGRAM.test(word)))
    .find((word) => word && !NOT_THE_WORK.test(word));
  return (
    namePart(
      program
        ?.split("/")
        .at(-1)
        ?.replace(/\.(sh|py|pl|php|js|rb)$/, "") ?? "",
    ) || "job"
  );
}
