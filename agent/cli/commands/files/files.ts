import { posix } from "node:path";
import { kindOf, modeText } from "../../../../worker/protocol/files/file-mode.ts";
import type * as mesos from "../../../../worker/protocol/v1/mesos.ts";
import { SchedulerError } from "../../../../worker/sdk/error.ts";
import type { Operator } from "../../../../worker/sdk/operator.ts";
import { type AgentPlace, listFolder } from "../../../../worker/sdk/task-io/agent-files.ts";
import { readPieces } from "../../../../worker/sdk/task-io/read-pieces.ts";
import { nearest } from "../../../../worker/std/nearest.ts";
import { err } from "../../../../worker/std/result.ts";
import {
  type CommandContext,
  CommandExit,
  defineCommand,
  fail,
  orFail,
} from "../../toolkit/command.ts";
import { defineList } from "../../toolkit/list/list-command.ts";
import { printListing } from "../../toolkit/list/listing.ts";
import { agentIdOf, agentLabelOf } from "../../toolkit/lookup/known-agents.ts";
import { TASK_HELP } from "../../toolkit/lookup/task-aliases.ts";
import { findTask } from "../../toolkit/lookup/task-lookup.ts";
import { sandboxOf } from "../../toolkit/tasks/task-place.ts";
import { errorText } from "../../toolkit/terminal/error-line.ts";
import { counted, plainTime, printable, printJson, warn } from "../../toolkit/terminal/print.ts";
import { fetchFile, isSameFile, makeFolder, pathIn } from "./download.ts";

const filesLs = defineList({
  name: "files ls",
  changedBy: [],
  summary: "List the files in a task's sandbox",
  description: `A sandbox is a task's working directory on its agent, and by default remains for up to a week
after the task exits. PATH is relative to the sandbox. With AGENT instead of TASK, the path starts
with a slash, such as /frameworks/F/executors/E/runs/latest.

${TASK_HELP}`,
  operands: { kind: "words", placeholder: "TASK [PATH] | AGENT /PATH" },
  examples: ["rimrock files ls web", "rimrock files ls web logs --json"],
  run: async (_values, context) => {
    const { operator } = context;
    const place = await findFile(context, "ls");
    const files = await listFolder(operator, place).catch(explainMissing(operator, place));
    return printListing(context, {
      items: files.map(plainFile),
      columns: {
        MODE: ({ mode }) => mode,
        OWNER: ({ owner, group }) => `${owner}:${group}`,
        BYTES: ({ bytes }) => String(bytes),
        MODIFIED: ({ changed }) => changed ?? "",
        NAME: ({ name }) => name,
      },
      empty: "the directory is empty",
    });
  },
});

function plainFile({ path, mode, uid, gid, size, mtime }: mesos.FileInfo) {
  return {
    name: path.slice(path.lastIndexOf("/") + 1),
    path,
    mode: modeText(mode ?? 0),
    owner: uid ?? "",
    group: gid ?? "",
    bytes: Number(size ?? 0n),
    changed: plainTime(mtime),
  };
}

const filesCat = defineCommand({
  name: "files cat",
  summary: "Print a file from a task's sandbox",
  description: `Prints the file unchanged, even if the task has exited. PATH is relative to the task's sandbox
(working directory). With AGENT instead of TASK, the path starts with a slash, such as
/frameworks/F/executors/E/runs/latest/stdout.

${TASK_HELP}`,
  operands: { kind: "words", placeholder: "TASK PATH | AGENT /PATH" },
  examples: ["rimrock files cat web result.json | jq ."],
  run: async (_values, context) => {
    const { terminal, operator } = context;
    const place = await findFile(context, "cat");
    const copy = async () => {
      for await (const { data } of readPieces(operator, place, { from: 0 })) terminal.out(data);
    };
    await copy().catch(explainMissing(operator, place));
    return 0;
  },
});

const filesGet = defineCommand({
  name: "files get",
  summary: "Download a file or directory from a task's sandbox",
  description: `TARGET defaults to the same name in the current directory. To resume an interrupted download,
run the command again. A local file with a different size or modification time is overwritten
only with --force. Symbolic links, pipes and devices are skipped. Nothing is written outside
TARGET.

${TASK_HELP}`,
  flags: {
    force: { kind: "switch", help: "overwrite local files that differ" },
  },
  operands: { kind: "words", placeholder: "TASK PATH [TARGET] | AGENT /PATH [TARGET]" },
  examples: ["rimrock files get web result.json", "rimrock files get web logs ./web-logs"],
  run: async ({ force }, context) => {
    const { operands, json } = context;
    const [task = "", path, target, extra] = operands.words;
    if (path === undefined) fail("specify a task and a path: rimrock files get TASK PATH [TARGET]");
    if (extra !== undefined)
      fail(`unexpected argument "${extra}"; usage: rimrock files get TASK PATH [TARGET]`);
    const place = await findFile(context, "get", [task, path]);
    const to = target || orFail(pathIn(".", posix.basename(place.path)));
    const download = new Download(context, { force });
    await download.get(place, to);
    download.done();
    if (json) printJson(context, download.summary);
    return download.summary.problems.length === 0 ? 0 : 1;
  },
});

const PROGRESS_MS = 200;
/** Bounds the recursion: a sandbox may be bind-mounted into itself. */
const DEPTH_MAX = 64;

interface Summary {
  files: number;
  bytes: number;
  /** Files that were already up to date. */
  same: number;
  readonly skipped: string[];
  readonly problems: string[];
}

export class Download {
  readonly summary: Summary = { files: 0, bytes: 0, same: 0, skipped: [], problems: [] };
  readonly #context: CommandContext;
  readonly #force: boolean;
  /** The local files so far, by their path without case or Unicode form, which macOS ignores. */
  readonly #paths = new Map<string, string>();
  #shownMs = 0;
  #hasProgress = false;

  constructor(context: CommandContext, { force }: { readonly force: boolean }) {
    this.#context = context;
    this.#force = force;
  }

  async get(place: AgentPlace, to: string): Promise<void> {
    const { agentId, path } = place;
    const listed = await this.#list(agentId, path).catch(
      explainMissing(this.#context.operator, place),
    );
    if (listed !== undefined) return this.#getFolder(agentId, listed, to, 0);
    const folder = posix.dirname(path);
    const siblings = (await this.#list(agentId, folder).catch(() => undefined)) ?? [];
    const found = siblings.find((file) => file.path === path);
    // A link's metadata does not describe its target.
    const isRegular = found !== undefined && kindOf(found.mode ?? 0) === "-";
    await this.#getFile(agentId, isRegular ? found : { path }, to);
  }

  /** Prints the summary. */
  done(folder = "."): void {
    const { files, bytes, same, skipped } = this.summary;
    this.#clearProgress();
    if (this.#context.json) return;
    const where = folder === "." ? "" : `, to ${printable(folder)}`;
    const parts = [`downloaded ${counted(files, "file")}, ${bytes} bytes${where}`];
    if (same > 0) parts.push(`${same} already up to date`);
    if (skipped.length > 0) parts.push(`${skipped.length} skipped (not regular files)`);
    warn(this.#context, parts.join("; "));
  }

  /** Undefined if the path is not a folder. */
  async #list(agentId: string, path: string): Promise<readonly mesos.FileInfo[] | undefined> {
    try {
      return await listFolder(this.#context.operator, { agentId, path });
    } catch (error) {
      if (SchedulerError.is(error) && error.code === "INVALID_CALL") return undefined;
      throw error;
    }
  }

  async #getFolder(
    agentId: string,
    files: readonly mesos.FileInfo[],
    to: string,
    depth: number,
  ): Promise<void> {
    const tooDeep = err(
      `skipped ${to}: it is nested more than ${DEPTH_MAX} directories deep; download it separately`,
    );
    const made = depth > DEPTH_MAX ? tooDeep : makeFolder(to);
    if (!made.ok) return this.problem(made.error);
    for (const file of files) {
      const local = pathIn(to, posix.basename(file.path));
      if (!local.ok) {
        this.problem(local.error);
        continue;
      }
      const kind = kindOf(file.mode ?? 0);
      if (kind === "d") {
        const inner = await this.#list(agentId, file.path).catch((error: unknown) =>
          this.#failed(error),
        );
        if (inner !== undefined) await this.#getFolder(agentId, inner, local.value, depth + 1);
      } else if (kind === "-") {
        await this.#getFile(agentId, file, local.value);
      } else {
        this.summary.skipped.push(file.path);
      }
    }
  }

  async #getFile(agentId: string, file: mesos.FileInfo, to: string): Promise<void> {
    const request = { agentId, force: this.#force, file, to };
    const onProgress = (bytes: number, size: number) => this.#progress(file.path, bytes, size);
    try {
      const key = to.normalize().toLowerCase();
      const earlier = this.#paths.get(key) ?? to;
      if (earlier !== to && isSameFile(earlier, to)) {
        return this.problem(
          `skipped ${to}: it and ${earlier} are the same file on this disk; download it separately under another name`,
        );
      }
      this.#paths.set(key, to);
      const fetched = await fetchFile(this.#context.operator, request, onProgress);
      if (!fetched.ok) return this.problem(fetched.error);
      this.summary[fetched.value.wasHere ? "same" : "files"]++;
      this.summary.bytes += fetched.value.bytes;
    } catch (error) {
      this.#failed(error);
    }
  }

  /** Records one file's failure; the other downloads continue. */
  #failed(error: unknown): undefined {
    const isOurs = error instanceof Error && ("code" in error || SchedulerError.is(error));
    if (!isOurs) throw error;
    this.problem(errorText(error));
    return undefined;
  }

  /** Records why one of several downloads has failed. */
  report(subject: string, error: unknown): void {
    if (error instanceof CommandExit) this.problem(`${subject}: ${error.message}`);
    else this.#failed(error);
  }

  problem(sentence: string): void {
    this.#clearProgress();
    this.summary.problems.push(sentence);
    warn(this.#context, printable(sentence));
  }

  /** Updates a single progress line, at a terminal only. */
  #progress(path: string, bytes: number, size: number): void {
    const { terminal, keyboard } = this.#context;
    const width = keyboard.size()?.columns;
    if (!terminal.colour || width === undefined || Date.now() - this.#shownMs < PROGRESS_MS) return;
    this.#shownMs = Date.now();
    const share = size === 0 ? 100 : Math.floor((100 * bytes) / size);
    const text = `${printable(posix.basename(path))} ${share} % of ${size} bytes`;
    terminal.err(Buffer.from(`\r\u001b[K${text.slice(0, width - 1)}`));
    this.#hasProgress = true;
  }

  #clearProgress(): void {
    if (this.#hasProgress) this.#context.terminal.err(Buffer.from("\r\u001b[K"));
    this.#hasProgress = false;
  }
}

/** A path on an agent starts with a slash, as in the agent's API. */
async function findFile(
  context: CommandContext,
  verb: string,
  [word, path = "", extra] = context.operands.words,
): Promise<AgentPlace> {
  const usage = `rimrock files ${verb} TASK PATH`;
  if (word === undefined) fail(`specify a task: ${usage}`);
  if (extra !== undefined) fail(`unexpected argument "${extra}"; usage: ${usage}`);
  if (path.startsWith("/")) {
    return { agentId: await agentIdOf(context.operator, word), path: trimmed(path) };
  }
  const task = await findTask(context, word);
  const inside = pathInSandbox(path);
  const suffix = inside === "." ? "" : `/${inside}`;
  return { agentId: task.agent_id.value, path: trimmed(sandboxOf(task) + suffix) };
}

/** Normalized, and "." for the sandbox itself. */
export function pathInSandbox(path: string): string {
  const inside = trimmed(posix.normalize(path));
  if (/^(?:\.\.(?:\/|$)|\/)/.test(inside))
    fail(`"${path}" is outside the task's sandbox; specify a path inside it`);
  return inside;
}

/** Adds a suggestion to the error for a missing file. Other errors pass unchanged. */
function explainMissing(operator: Operator, { agentId, path }: AgentPlace) {
  return async (error: unknown): Promise<never> => {
    if (!SchedulerError.is(error, "NOT_FOUND")) throw error;
    const [folder, name] = [posix.dirname(path), posix.basename(path)];
    const files = await listFolder(operator, { agentId, path: folder }).catch(() => undefined);
    const where = `${folderText(folder)} on agent ${await agentLabelOf(operator, agentId)}`;
    if (files === undefined) fail(`cannot find ${where}`);
    // The agent lists a link to a volume, but does not follow it.
    const isListed = files.some((file) => posix.basename(file.path) === name);
    if (isListed)
      fail(
        `"${name}" is a link to a path outside ${where}. ` +
          "If it is a persistent volume, use: rimrock volume download --live SERVICE FILE",
      );
    const others = files.map((file) => posix.basename(file.path)).filter((other) => other !== name);
    const near = nearest(name, others);
    const hint =
      near === undefined ? '"rimrock files ls" lists the files' : `did you mean "${near}"?`;
    fail(`"${name}" was not found in ${where}, or links outside it; ${hint}`);
  };
}

/** A sandbox's path consists of ids, which the user has not typed. */
function folderText(folder: string): string {
  const match = /^\/frameworks\/[^/]+\/executors\/[^/]+\/runs\/[^/]+(?:\/(.+))?$/.exec(folder);
  if (match === null) return `the directory ${folder}`;
  return `${match[1] === undefined ? "" : `the directory ${match[1]} of `}the task's sandbox`;
}

function trimmed(path: string): string {
  return path.length > 1 ? path.replace(/\/+$/, "") : path;
}

export const filesCommands = [filesLs, filesCat, filesGet];
