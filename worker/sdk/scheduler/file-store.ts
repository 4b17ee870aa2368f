/**
 * A `SchedulerStore` in a file: a header line, then one JSON line for each change.
 *
 * Invariants:
 * 1. A change is flushed to the disk before its promise resolves.
 * 2. A crash can tear only the last line. Loading ignores it; the next change replaces the file.
 * 3. The file is replaced only by renaming a complete, flushed file. Loading writes nothing.
 */
import { isObject } from "../../protocol/wire/descriptor.ts";
import { SchedulerError } from "../error.ts";
import { jsonCopy, type SchedulerStore, type StoredTask } from "./store.ts";

const HEADER = '{"rimrock":"scheduler-store","format":1}';
/** The file is compacted when it has this many lines more than twice its tasks. */
const SPARE_LINES = 100;

interface Change<Metadata> {
  readonly frameworkId?: string;
  readonly tasks?: readonly StoredTask<Metadata>[];
  readonly deleted?: string;
}

interface Contents<Metadata> {
  frameworkId?: string;
  readonly tasks: Map<string, StoredTask<Metadata>>;
  /** The number of changes in the file, or infinite if nothing may be appended to it. */
  lines: number;
}

/** The parts of Node that are used. The SDK has neither Node's types nor imports of it. */
interface Node {
  readonly isWindows: boolean;
  readonly path: { dirname(path: string): string; resolve(path: string): string };
  readonly fs: {
    readFile(path: string, encoding: "utf8"): Promise<string>;
    mkdir(path: string, options: { recursive: true }): Promise<unknown>;
    rename(from: string, to: string): Promise<void>;
    open(
      path: string,
      flags: string | number,
      mode: number,
    ): Promise<{
      writeFile(text: string): Promise<void>;
      sync(): Promise<void>;
      close(): Promise<void>;
    }>;
    readonly constants: { readonly O_WRONLY: number; readonly O_APPEND: number };
  };
}

/**
 * Returns a store that keeps its data in the file at `path`, and survives a crash at any moment. It
 * creates the file and its folder when needed. Only one scheduler at a time may use the file.
 * Requires Node.
 */
export function fileStore<Metadata = unknown>(path: string): SchedulerStore<Metadata> {
  const node = loadNode();
  const file = node.path.resolve(path);
  let known: Contents<Metadata> | undefined;
  let last: Promise<unknown> = Promise.resolve();
  const inTurn = <T>(work: () => Promise<T>): Promise<T> => {
    const result = last.then(work);
    last = result.catch(() => {});
    return result;
  };
  const write = (change: Change<Metadata> | "CLEAR"): Promise<void> =>
    inTurn(async () => {
      const contents = known ?? (await read<Metadata>(node, file));
      // After a failed write, only the file can say what it holds.
      known = undefined;
      if (change === "CLEAR") return replace(node, file, empty());
      apply(contents, jsonCopy(change));
      const isLong = ++contents.lines > 2 * contents.tasks.size + SPARE_LINES;
      if (isLong || !(await append(node, file, change))) await replace(node, file, contents);
      known = contents;
    });
  return {
    load: () =>
      inTurn(async () => {
        known = await read<Metadata>(node, file);
        return jsonCopy({ frameworkId: known.frameworkId, tasks: [...known.tasks.values()] });
      }),
    saveFrameworkId: (frameworkId) => write({ frameworkId }),
    saveTasks: (tasks) => write({ tasks }),
    deleteTask: (deleted) => write({ deleted }),
    clear: () => write("CLEAR"),
  };
}

function loadNode(): Node {
  const process = Reflect.get(globalThis, "process");
  const fs = process?.getBuiltinModule?.("node:fs/promises");
  if (fs === undefined) {
    const message = "fileStore requires Node 20.16 or later: elsewhere, implement SchedulerStore";
    throw new SchedulerError("UNSUPPORTED", message);
  }
  const path = process.getBuiltinModule("node:path");
  return { fs, path, isWindows: process.platform === "win32" };
}

function empty<Metadata>(): Contents<Metadata> {
  return { tasks: new Map(), lines: Number.POSITIVE_INFINITY };
}

function apply<Metadata>(contents: Contents<Metadata>, change: Change<Metadata>): void {
  contents.frameworkId = change.frameworkId ?? contents.frameworkId;
  for (const task of change.tasks ?? []) contents.tasks.set(task.taskId, task);
  if (change.deleted !== undefined) contents.tasks.delete(change.deleted);
}

async function read<Metadata>({ fs }: Node, file: string): Promise<Contents<Metadata>> {
  const text = await fs.readFile(file, "utf8").catch((cause) => {
    if (cause.code === "ENOENT") return "";
    throw new Error(`cannot read ${file}: ${cause.message}`, { cause });
  });
  const contents = empty<Metadata>();
  if (text === "") return contents;
  const [header, ...lines] = text.split("\n");
  if (header !== HEADER) {
    throw new Error(`${file} is not a scheduler store of this release: choose another path`);
  }
  const isWhole = lines.pop() === "";
  for (const [at, line] of lines.entries()) {
    const change = parsed<Metadata>(line);
    if (change === undefined) throw new Error(`line ${at + 2} of ${file} is damaged`);
    apply(contents, change);
  }
  if (isWhole) contents.lines = lines.length;
  return contents;
}

function parsed<Metadata>(line: string): Change<Metadata> | undefined {
  try {
    const change: Change<Metadata> = JSON.parse(line);
    const { frameworkId = "", deleted = "", tasks = [] } = change;
    const ids = [frameworkId, deleted, ...tasks.map(({ taskId }) => taskId)];
    return isObject(change) && ids.every((id) => typeof id === "string") ? change : undefined;
  } catch {
    return undefined;
  }
}

/** Returns false if the file is gone, because a new one needs the header and all contents. */
async function append(node: Node, file: string, change: Change<unknown>): Promise<boolean> {
  const { O_WRONLY, O_APPEND } = node.fs.constants;
  return flush(node, file, O_WRONLY | O_APPEND, `${JSON.stringify(change)}\n`).then(
    () => true,
    (error) => (error.code === "ENOENT" ? false : Promise.reject(error)),
  );
}

async function replace(node: Node, file: string, contents: Contents<unknown>): Promise<void> {
  const { frameworkId, tasks } = contents;
  const folder = node.path.dirname(file);
  await node.fs.mkdir(folder, { recursive: true });
  const line = JSON.stringify({ frameworkId, tasks: [...tasks.values()] });
  await flush(node, `${file}.new`, "w", `${HEADER}\n${line}\n`);
  await node.fs.rename(`${file}.new`, file);
  // The rename is durable only with its folder, which Windows cannot flush.
  if (!node.isWindows) await flush(node, folder, "r");
  contents.lines = 1;
}

async function flush(node: Node, path: string, flags: string | number, text?: string) {
  const handle = await node.fs.open(path, flags, 0o600);
  try {
    if (text !== undefined) await handle.writeFile(text);
    await handle.sync();
  } finally {
    await handle.close();
  }
}
