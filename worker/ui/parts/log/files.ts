/** Files on agents as logs and as downloads. */

import { outputStreams } from "../../../protocol/files/task-output.ts";
import type { TaskRecord } from "../../../protocol/records/records.ts";
import type { AgentPlace } from "../../../sdk/task-io/agent-files.ts";
import { type DatedBytes, mergeByTime, withLinePrefix } from "../../../sdk/task-io/log-times.ts";
import { readLog, type TimeRange } from "../../../sdk/task-io/read-log.ts";
import { readPieces } from "../../../sdk/task-io/read-pieces.ts";
import { readMarks } from "../../../sdk/task-io/rotated-log.ts";
import { type FoundOutput, findOutput, type TaskIds } from "../../../sdk/task-io/task-output.ts";
import { formatBytes } from "../../../std/readable.ts";
import { operator } from "../../client/operator.ts";
import { errorOf } from "../../client/read.ts";
import { sentenceOf } from "../../text/answers.ts";
import { notify } from "../notice.tsx";
import type { LogFile } from "./log.ts";

export function fileAt({ agentId, path }: AgentPlace): LogFile {
  const find = async (): Promise<FoundOutput> => {
    const { size } = await operator.readFile(agentId, { path, offset: 0, length: 0 });
    return { source: "SANDBOX", agentId, path, size };
  };
  return { name: path.slice(path.lastIndexOf("/") + 1), find };
}

/** `source` names the task among several. */
export function outputFiles(
  task: TaskIds & Pick<TaskRecord, "status">,
  source?: string,
): readonly LogFile[] {
  const endedMs = Date.parse(task.status?.time ?? "") || 0;
  return outputStreams.map((name) => ({
    name,
    source,
    endedMs,
    find: () => findOutput(operator, task, name),
  }));
}

interface Reading extends TimeRange {
  readonly signal: AbortSignal;
  /** Gets a sentence for whatever is missing. */
  readonly problems: Set<string>;
}

/** One stream of a task in a time range, with its rotated files. */
export async function* datedBytes(
  { name, source, endedMs = 0, find }: LogFile,
  { problems, ...options }: Reading,
): AsyncGenerator<DatedBytes, void> {
  const what = source ? `the log of ${source}` : name;
  try {
    const found = await find();
    if (found.source === "SANDBOX") {
      const marks = await readMarks(operator, found);
      const onGap = (): void => void problems.add(`A part of ${what} was deleted by log rotation.`);
      const once = { follow: false, ended: Promise.resolve(), isOneOfMany: true };
      return yield* readLog(operator, found, { ...options, ...once, marks, onGap });
    }
    if (endedMs < (options.sinceMs ?? 0)) return;
    problems.add(
      `Only the copy of ${what} in object storage is left. It has the end of the log, and no times, so the range does not apply.`,
    );
    yield { timeMs: endedMs, data: found.data };
  } catch (thrown) {
    problems.add(`Could not read ${what}: ${sentenceOf(errorOf(thrown))}`);
  }
}

/** A download passes through the page's memory. */
const DOWNLOAD_BYTES = 512 * 1024 ** 2;

/** Saves tasks' streams merged by time. Only the lines of several tasks get a prefix. */
export async function downloadLog(
  name: string,
  files: readonly LogFile[],
  range?: TimeRange,
): Promise<void> {
  const reading = { ...range, signal: new AbortController().signal, problems: new Set<string>() };
  const logs = files.map((file) =>
    file.source ? labeled(datedBytes(file, reading), file.source) : datedBytes(file, reading),
  );
  await save(name, mergeByTime(logs), "choose a shorter range, or use rimrock logs");
  if (reading.problems.size > 0)
    notify(`${name} may be incomplete. ${[...reading.problems].join(" ")}`);
}

async function* labeled(
  log: AsyncIterable<DatedBytes>,
  source: string,
): AsyncGenerator<DatedBytes, void> {
  let last: DatedBytes | undefined;
  for await (last of withLinePrefix(log, (ms) => `${new Date(ms).toISOString()} ${source} | `))
    yield last;
  if (last && last.data.at(-1) !== 0x0a) yield { ...last, data: Uint8Array.of(0x0a) };
}

export async function downloadFile({ name, find }: LogFile): Promise<void> {
  async function* pieces(): AsyncGenerator<{ readonly data: Uint8Array }, void> {
    const found = await find();
    if (found.source === "BUCKET") return yield found;
    if (found.size > DOWNLOAD_BYTES) throw tooLarge(advice);
    yield* readPieces(operator, found, { from: 0, to: found.size });
  }
  const advice = "use rimrock files get";
  await save(name, pieces(), advice);
}

async function save(
  name: string,
  all: AsyncIterable<{ readonly data: Uint8Array }>,
  advice: string,
): Promise<void> {
  try {
    const pieces: BlobPart[] = [];
    let size = 0;
    notify(`Downloading ${name}`);
    for await (const { data } of all) {
      size += data.length;
      if (size > DOWNLOAD_BYTES) throw tooLarge(advice);
      pieces.push(data.slice());
    }
    const href = URL.createObjectURL(new Blob(pieces, { type: "application/octet-stream" }));
    Object.assign(document.createElement("a"), { href, download: name }).click();
    setTimeout(() => URL.revokeObjectURL(href), 60_000);
  } catch (thrown) {
    notify(`Could not download ${name}: ${sentenceOf(errorOf(thrown))}`);
  }
}

function tooLarge(advice: string): Error {
  return new Error(
    `more than ${formatBytes(DOWNLOAD_BYTES)} is too much for the browser; ${advice}`,
  );
}
