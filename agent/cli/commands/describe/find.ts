/** Resolves the operands of `describe` and `why` (NAME, KIND NAME or KIND/NAME) to one object. */

import { SchedulerError } from "../../../../worker/sdk/error.ts";
import { defined } from "../../../../worker/std/assert.ts";
import { nearest } from "../../../../worker/std/nearest.ts";
import { shellLine } from "../../../../worker/std/shell-words.ts";
import {
  type AnyFlagValues,
  type CommandContext,
  CommandExit,
  EXIT_FAILED,
  fail,
  failUsage,
  orFail,
} from "../../toolkit/command.ts";
import { noun } from "../../toolkit/command-line/aliases.ts";
import { valuesOf } from "../../toolkit/command-line/parse.ts";
import {
  alignColumns,
  firstRows,
  printable,
  printJson,
  warn,
} from "../../toolkit/terminal/print.ts";
import { type Candidate, isKind, KINDS, type Kind } from "./kinds.ts";

export interface Found extends Candidate {
  readonly kind: Kind;
}

const ALL_KINDS = Object.keys(KINDS).filter(isKind);
/** These name their tasks after themselves, so their tasks are not further matches. */
const WORKLOADS: readonly Kind[] = ["service", "instance", "job", "run"];
/** Any other word would be the beginning of some ID only by chance. */
const ID_PREFIX = /[\da-f]{6}/;

export const namedOperands = { kind: "words", placeholder: "[KIND] NAME" } as const;

export const NAMES_HELP = `NAME is the name or ID of an object, or an agent's hostname. If several objects have the name,
the command lists them; choose one with KIND NAME or KIND/NAME. The kinds are:
${ALL_KINDS.join(", ")}.`;

export async function findNamed(context: CommandContext, verb: string): Promise<Found> {
  const [first = "", second, extra] = context.operands.words;
  if (first === "" || second === "" || extra !== undefined)
    failUsage(`specify one object, as in "rimrock ${verb} web" or "rimrock ${verb} service web"`);
  if (second !== undefined) {
    const kinds =
      kindsCalled(first) ?? failUsage(`unknown kind "${first}". Kinds: ${ALL_KINDS.join(", ")}`);
    return await findAmong(context, { verb, kinds, word: second });
  }
  // A service or a role may itself be called "app/web".
  const [, prefix = "", word = ""] = /^([a-z]+)\/(.+)$/s.exec(first) ?? [];
  // Unlike the other kinds, these two have not always been prefixes, so such a service goes first.
  const isService =
    /^(team|project)s?$/.test(prefix) &&
    (await search(context, ["service"], first)).found.length > 0;
  const kinds = isService ? undefined : kindsCalled(prefix);
  if (kinds && (await search(context, kinds, word)).found.length > 0)
    return await findAmong(context, { verb, kinds, word });
  return await findAmong(context, { verb, kinds: ALL_KINDS, word: first });
}

/** Runs another command on the object, with that command's default flags. */
export function runOn(
  context: CommandContext,
  name: string,
  { words = [], values }: { readonly words?: readonly string[]; readonly values?: AnyFlagValues },
): Promise<number> {
  const command = defined(
    context.commands.find((it) => it.name === name),
    `${name} is a command`,
  );
  return command.run(
    { ...orFail(valuesOf(command.flags, new Map())), ...values },
    { ...context, operands: { words, afterDashes: false } },
  );
}

function kindsCalled(word: string): readonly Kind[] | undefined {
  // A Kubernetes Deployment is a service here.
  if (/^deploy(ments?)?$/.test(word)) return ["deployment", "service"];
  // The released name of a team's kind is "role".
  if (noun(word) === "team") return ["role"];
  const kind = [noun(word), word.replace(/s$/, "")].find(isKind);
  return kind && [kind];
}

interface Question {
  readonly verb: string;
  readonly kinds: readonly Kind[];
  readonly word: string;
}

export async function findAmong(context: CommandContext, question: Question): Promise<Found> {
  const { verb, kinds, word } = question;
  const exact = await search(context, kinds, word);
  const [only, ...others] =
    exact.found.length > 0 ? exact.found : await findByPrefix(context, question);
  for (const { kind, error } of exact.failures.filter((it) => isOutage(it.error)))
    warn(context, printable(`could not search the ${kind}s: ${error.message}`));
  if (only !== undefined && others.length === 0) return only;
  const all = [only ?? [], others].flat();
  const commandOf = ({ kind, id }: Found): string => shellLine(["rimrock", verb, kind, id]);
  const matches = all.map((it) => {
    return { kind: it.kind, name: it.id, state: it.state, command: commandOf(it) };
  });
  if (context.json) printJson(context, { matches });
  const rows = all.map((it) => [`  ${printable(commandOf(it))}`, it.word ?? it.state ?? ""]);
  const lines = alignColumns(firstRows(rows)).join("\n");
  context.terminal.err(`${lines}\n`);
  throw new CommandExit(
    `"${word}" matches ${matches.length} objects. Run one of the commands above.`,
    EXIT_FAILED,
  );
}

/** Ends the command with a suggestion if no ID begins with the word. */
async function findByPrefix(
  context: CommandContext,
  { verb, kinds, word }: Question,
): Promise<readonly Found[]> {
  const { found: all, failures } = await list(context, kinds, undefined);
  const namesOf = ({ id, names = [] }: Found) => [id, ...names.flat()];
  const begun = all.filter(
    (it) =>
      ID_PREFIX.test(word) &&
      ["run", "task", "agent", "framework"].includes(it.kind) &&
      [it.id, ...(it.names?.[0] ?? [])].some((id) => id.startsWith(word)),
  );
  if (begun.length > 0) return preferLive(begun);
  const fatal = failures.find(({ error }) => kinds.length === 1 || !isHidden(error));
  if (fatal !== undefined) throw fatal.error;
  const near = nearest(word, all.flatMap(namesOf));
  const meant = all.find((it) => near !== undefined && namesOf(it).includes(near));
  const denied = failures.flatMap(({ kind, error }) => (error.status === 403 ? `${kind}s` : []));
  return fail(
    [
      `no ${kinds.length > 2 ? "object" : kinds.at(-1)} is named "${word}".`,
      meant
        ? `Did you mean the ${meant.kind} "${near}"?`
        : kindsCalled(word)
          ? `Add a name, as in "rimrock ${verb} ${word} NAME".`
          : kinds.join() === "claim"
            ? 'Only work that is waiting has a claim. To list the claims, run "rimrock claim list".'
            : 'To find names, run "rimrock service list", "rimrock job list" or "rimrock task list --all".',
      denied.length > 0 ? `You do not have permission to list ${denied.join(", ")}.` : [],
    ]
      .flat()
      .join(" "),
  );
}

interface Listed {
  readonly found: readonly Found[];
  readonly failures: readonly { readonly kind: Kind; readonly error: SchedulerError }[];
}

/** A claim is named after what is waiting, so it counts only if nothing else has the name. */
async function search(
  context: CommandContext,
  kinds: readonly Kind[],
  word: string,
): Promise<Listed> {
  const others = kinds.filter((kind) => kind !== "claim");
  const first = await searchWithTasks(context, others, word);
  if (!kinds.includes("claim") || first.found.length > 0) return first;
  const { found, failures } = await list(context, ["claim"], word);
  return { found, failures: [...first.failures, ...failures] };
}

/** Tasks come last, because their list is the longest. */
async function searchWithTasks(
  context: CommandContext,
  kinds: readonly Kind[],
  word: string,
): Promise<Listed> {
  const others = kinds.filter((kind) => kind !== "task");
  const first = await list(context, others, word);
  if (!kinds.includes("task") || first.found.some(({ kind }) => WORKLOADS.includes(kind)))
    return first;
  const { found, failures } = await list(context, ["task"], word);
  return { found: [...first.found, ...found], failures: [...first.failures, ...failures] };
}

/** The objects with this name, or all. A kind that cannot be listed does not hide the others. */
async function list(
  { operator }: CommandContext,
  kinds: readonly Kind[],
  word: string | undefined,
): Promise<Listed> {
  const lists = await Promise.all(
    kinds.map(async (kind): Promise<Listed> => {
      try {
        const candidates: readonly Candidate[] = await KINDS[kind](operator, word);
        const all = candidates.map((candidate) => ({ ...candidate, kind }));
        return { found: word === undefined ? all : named(all, word), failures: [] };
      } catch (error) {
        if (!SchedulerError.is(error) || error.status === undefined) throw error;
        return { found: [], failures: [{ kind, error }] };
      }
    }),
  );
  return { found: lists.flatMap((it) => it.found), failures: lists.flatMap((it) => it.failures) };
}

function named(all: readonly Found[], word: string): readonly Found[] {
  const rankOf = ({ id, names = [] }: Found) =>
    [[id], ...names].findIndex((each) => each.includes(word));
  const matches = all.filter((it) => rankOf(it) >= 0);
  const best = matches.reduce((least, it) => Math.min(least, rankOf(it)), Infinity);
  return preferLive(matches.filter((it) => rankOf(it) === best));
}

/** The live ones, or else the newest. */
function preferLive(matches: readonly Found[]): readonly Found[] {
  const live = new Map(matches.filter((it) => !it.isPast).map((it) => [it.kind + it.id, it]));
  return live.size > 0 ? [...live.values()] : matches.slice(0, 1);
}

/** The caller may not list the kind, or the cluster (Mesos, an older release) does not have it. */
function isHidden({ status = 0 }: SchedulerError): boolean {
  return [400, 403, 404, 405, 501].includes(status);
}

function isOutage(error: SchedulerError): boolean {
  return !isHidden(error) && error.status !== 401;
}
