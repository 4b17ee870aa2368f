/** Reads when the parts of a log were written, as its agent has sampled it. */
import {
  OUTPUT_TIMES_BYTES,
  type OutputMark,
  parseMarks,
  timesPathOf,
} from "../../protocol/output-times.ts";
import { SchedulerError } from "../error.ts";
import type { Operator } from "../operator.ts";
import { type AgentPlace, listFolder } from "./agent-files.ts";
import { rotatedFiles } from "./rotated-log.ts";

const nameOf = (path: string): string => path.slice(path.lastIndexOf("/") + 1);

/**
 * Sizes count from the beginning of the oldest file that `scope` includes. The last mark is the log
 * as it is now. An empty log has none. Throws a `SchedulerError`.
 */
export async function readMarks(
  operator: Operator,
  { agentId, path: newest }: AgentPlace,
  scope: "WITH_ROTATED" | "NEWEST" = "WITH_ROTATED",
): Promise<readonly OutputMark[]> {
  const folder = newest.slice(0, newest.lastIndexOf("/"));
  const files = await listFolder(operator, { agentId, path: folder });
  const older = scope === "NEWEST" ? [] : rotatedFiles(newest, files).map((file) => file.path);
  const marks: OutputMark[] = [];
  for (const path of [...older.toReversed(), newest]) {
    const [log, times] = [path, timesPathOf(path)].map((wanted) =>
      files.find((file) => nameOf(file.path) === nameOf(wanted)),
    );
    const [base, size] = [marks.at(-1)?.size ?? 0, Number(log?.size ?? 0)];
    if (size === 0) continue;
    const text = times ? await readTimes(operator, { agentId, path }) : "";
    const earlier = parseMarks(text).filter((mark) => mark.size < size);
    const now = { size, timeMs: Number((log?.mtime?.nanoseconds ?? 0n) / 1_000_000n) };
    marks.push(...[...earlier, now].map((mark) => ({ ...mark, size: base + mark.size })));
  }
  return marks;
}

async function readTimes(operator: Operator, { agentId, path }: AgentPlace): Promise<string> {
  const range = { path: timesPathOf(path), offset: 0, length: OUTPUT_TIMES_BYTES };
  try {
    return new TextDecoder().decode((await operator.readFile(agentId, range)).data);
  } catch (error) {
    // An older agent lets viewers read only the logs. Callers report a log without samples.
    if (SchedulerError.is(error, "FORBIDDEN")) return "";
    throw error;
  }
}
