/** Files on agents as logs and as downloads. */

import { outputStreams } from "../../../protocol/task-output.ts";
import { type AgentPlace, openFile } from "../../../sdk/task-io/agent-files.ts";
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

export function outputFiles(task: TaskIds): readonly LogFile[] {
  return outputStreams.map((name) => ({ name, find: () => findOutput(operator, task, name) }));
}

/** A download passes through the page's memory. */
const DOWNLOAD_BYTES = 512 * 1024 ** 2;

export async function download({ name, find }: LogFile): Promise<void> {
  try {
    const pieces: BlobPart[] = [];
    notify(`Downloading ${name}`);
    for await (const bytes of bytesOf(await find())) pieces.push(bytes.slice());
    const href = URL.createObjectURL(new Blob(pieces, { type: "application/octet-stream" }));
    Object.assign(document.createElement("a"), { href, download: name }).click();
    setTimeout(() => URL.revokeObjectURL(href), 60_000);
  } catch (thrown) {
    notify(`Could not download ${name}: ${sentenceOf(errorOf(thrown))}`);
  }
}

async function* bytesOf(found: FoundOutput): AsyncGenerator<Uint8Array, void> {
  if (found.source === "BUCKET") return yield found.data;
  const { agentId, path, size } = found;
  if (size > DOWNLOAD_BYTES)
    throw new Error(`${formatBytes(size)} is too large for the browser; use rimrock files get`);
  const whole = await openFile(operator, found, { from: 0, to: size });
  if (whole) return yield* whole;
  // Older agents send a piece at a time.
  for (let offset = 0; offset < size; ) {
    const { data } = await operator.readFile(agentId, { path, offset, length: size - offset });
    if (data.length === 0) return;
    offset += data.length;
    yield data;
  }
}
