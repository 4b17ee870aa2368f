/** One round of uploads: reads tails, has them signed with one request, and sends them. */
import { join } from "node:path";
import { OUTPUT_FILES_MAX, outputStreams } from "../../../worker/protocol/files/task-output.ts";
import type * as link from "../../../worker/protocol/link/messages.ts";
import { err, ok, type Result } from "../../../worker/std/result.ts";
import type { AgentState } from "../../core/state.ts";
import { errnoOf } from "../../system/files.ts";
import { Semaphore } from "../../system/waiting.ts";
import { REQUEST_TIMEOUT_MS } from "../link/session.ts";
import type { LinkAnswer, Transport } from "../ports.ts";
import type { EndedRun } from "./ended-runs.ts";
import { readTail } from "./tail.ts";

export interface BatchPorts {
  readonly workDirectory: string;
  /** Read-only. */
  readonly state: AgentState;
  readonly transport: Pick<Transport, "send">;
  put(upload: link.OutputUpload, data: Uint8Array): Promise<Result<void, string>>;
}

interface ReadFile {
  readonly run: EndedRun;
  readonly file: link.OutputFile;
  readonly data: Uint8Array;
}

/** A batch is held in memory, and takes no further run beyond this size. */
const BATCH_BYTES = 4 * 1024 * 1024;
const UPLOADS_AT_ONCE = 8;

/** Tries the first of `runs`, and returns the outcome of each that it tried. Errors are clauses. */
export async function uploadBatch(
  ports: BatchPorts,
  runs: readonly EndedRun[],
  tailBytes: number,
): Promise<ReadonlyMap<EndedRun, Result<void, string>>> {
  const outcomes = new Map<EndedRun, Result<void, string>>();
  const files: ReadFile[] = [];
  for (const run of runs.slice(0, OUTPUT_FILES_MAX / outputStreams.length)) {
    if (files.reduce((sum, { data }) => sum + data.length, 0) >= BATCH_BYTES) break;
    try {
      files.push(...(await filesOf(ports, run, tailBytes)));
      outcomes.set(run, ok(undefined));
    } catch (cause) {
      outcomes.set(run, err(`a sandbox cannot be read (${errnoOf(cause)})`));
    }
  }
  if (files.length === 0) return outcomes;
  const signed = await sign(ports, files);
  const slots = new Semaphore(UPLOADS_AT_ONCE);
  await Promise.all(
    files.map(async ({ run, data }, at) => {
      const upload = signed.ok ? signed.value.uploads?.[at] : undefined;
      const sent = upload
        ? await slots.run(() => ports.put(upload, data))
        : err(whyUnsigned(signed));
      if (!sent.ok) outcomes.set(run, sent);
    }),
  );
  return outcomes;
}

async function filesOf(
  { workDirectory }: BatchPorts,
  run: EndedRun,
  tailBytes: number,
): Promise<readonly ReadFile[]> {
  const files: ReadFile[] = [];
  for (const stream of outputStreams) {
    const path = join(workDirectory, run.folder, stream);
    const tail = await readTail({ workDirectory, agentId: run.agentId }, path, tailBytes);
    if (tail === undefined) continue;
    const { data, skippedBytes } = tail;
    const file = { ...run.names, stream, bytes: data.length, skipped_bytes: BigInt(skippedBytes) };
    files.push({ run, file, data });
  }
  return files;
}

/** Bypasses the session, which has ended when a removed agent uploads for the last time. */
function sign(
  { state, transport }: BatchPorts,
  files: readonly ReadFile[],
): Promise<LinkAnswer<"output">> {
  const message = {
    agent_id: { value: files[0]?.run.agentId ?? "" },
    session_id: state.facts.sessionId,
    files: files.map(({ file }) => file),
  };
  return new Promise((resolve) => {
    transport.send({ verb: "output", message, timeoutMs: REQUEST_TIMEOUT_MS }, resolve);
  });
}

function whyUnsigned(signed: LinkAnswer<"output">): string {
  if (signed.ok) return "the master returned too few signed upload URLs";
  const { error } = signed;
  return `the master did not provide signed upload URLs (${"why" in error ? error.why : error.code})`;
}
