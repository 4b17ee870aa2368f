import { setMaxListeners } from "node:events";
import {
  appendFileSync,
  mkdirSync,
  mkdtempSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Readable } from "node:stream";
import { onTestFinished } from "vitest";
import { answerLinkedCall } from "../../../agent/api/call-request.ts";
import { LogStreams } from "../../../agent/api/log-streams.ts";
import { outputFolder } from "../../../agent/host/sandbox.ts";
import { LogWatch } from "../../../agent/host/upkeep/upkeep.ts";
import { decodeJson } from "../../../worker/protocol/wire/json.ts";
import { Operator } from "../../../worker/sdk/operator.ts";
import { type FollowOptions, followFile } from "../../../worker/sdk/task-io/sandbox.ts";
import { inProcessTransport } from "../../../worker/sdk/transport.ts";
import { until } from "./ask.ts";
import { addRun, paperView, sandboxOf } from "./paper-view.ts";

export const PATH = `${sandboxOf("t")}/stdout`;

/** An agent with one running task. Its logs rotate beyond `bytesMax`. */
export function lab({ filesMax = 3, bytesMax = 10 } = {}) {
  const workDirectory = mkdtempSync(join(tmpdir(), "rimrock-log-streams-"));
  const leave = new AbortController();
  setMaxListeners(0, leave.signal);
  onTestFinished(() => {
    leave.abort();
    rmSync(workDirectory, { recursive: true, force: true });
  });
  const paper = paperView(workDirectory);
  const { state } = paper;
  const run = addRun(paper, "t", {});
  const sandbox = outputFolder(workDirectory, run);
  mkdirSync(sandbox, { recursive: true });
  symlinkSync("t", join(sandbox, "../latest"));
  writeFileSync(join(sandbox, "stdout"), "");
  const rotation = { bytesMax, filesMax };
  const logs = new LogWatch({ workDirectory, state, rotation, log: () => {} });
  const view = { ...paper, logStreams: new LogStreams(state, logs) };
  const link = {
    requests: 0,
    streams: 0,
    cuts: 0,
    isDown: false,
    isOld: false,
    open: new Set<AbortController>(),
  };

  const transport = inProcessTransport(async (request) => {
    link.requests++;
    if (link.isDown) return new Response("away", { status: 503 });
    const call = decodeJson("mesos.v1.agent.Call", await request.text());
    if (!call.ok) throw new Error("the SDK sends valid calls");
    const accept = link.isOld ? "application/json" : (request.headers.get("Accept") ?? "");
    const gone = new AbortController();
    const { signal } = gone;
    const linked = { call: { call_id: "", call: call.value, accept }, body: Readable.from([]) };
    const answer = await answerLinkedCall(view, { ...linked, signal }, () => {});
    if (!("pieces" in answer)) return new Response(answer.body, answer);
    link.streams++;
    link.open.add(gone);
    const pieces = answer.pieces(signal)[Symbol.asyncIterator]();
    const body = new ReadableStream({
      async pull(controller) {
        const { done, value } = await pieces.next();
        if (done) link.open.delete(gone);
        else if (link.isDown) link.cuts++;
        if (done) controller.close();
        // A lost connection may end anywhere in a record.
        else controller.enqueue(link.isDown ? value.subarray(0, -1) : value);
      },
      async cancel() {
        gone.abort();
        link.open.delete(gone);
        await pieces.return?.();
      },
    });
    return new Response(body, answer);
  });
  const operator = new Operator({ master: "http://master", transport });

  const follow = (options: Partial<FollowOptions> = {}) => {
    const pieces: Uint8Array[] = [];
    const done = (async () => {
      for await (const bytes of followFile(operator, {
        ...{ agentId: "a", path: PATH, older: [], endsAtExit: true, signal: leave.signal },
        ...{ pollMs: { initial: 2, max: 20 }, graceMs: 1_000, ended: new Promise(() => {}) },
        onGap: () => pieces.push(Buffer.from("[gap]")),
        ...options,
      })) {
        pieces.push(bytes);
      }
      return Buffer.concat(pieces);
    })();
    const shows = (text: string) =>
      until(`it shows ${text}`, () => String(Buffer.concat(pieces)) === text);
    return { done, shows };
  };
  return {
    ...{ view, sandbox, link, transport, operator, follow, signal: leave.signal },
    write: (data: string | Uint8Array) => appendFileSync(join(sandbox, "stdout"), data),
    rotate: () => logs.rotateAll(),
    disconnect: () => {
      link.isDown = true;
      for (const gone of link.open) gone.abort();
    },
    exit: async () => {
      const after = state.run.put({ ...run, stage: { state: "ENDED", endedMs: 2 } });
      logs.follow([{ table: "run", before: run, after }]);
      await logs.idle();
    },
  };
}
