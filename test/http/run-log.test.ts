/** `GET /runs/ID/log` with scripted agents. `compat/python-client.slow.test.ts` has real ones. */
import { expect, test } from "vitest";
import { Bucket } from "../../worker/http/bucket.ts";
import {
  encodeLogRecord,
  LOG_TYPE,
  readLogAccept,
} from "../../worker/protocol/files/log-stream.ts";
import { encodeJson } from "../../worker/protocol/wire/json.ts";
import { Secret } from "../../worker/std/secret.ts";
import { startCluster } from "../frameworks/support/cluster.ts";

const reply = (status: number, content_type: string, data: string | Uint8Array) => ({
  status,
  content_type,
  data: Buffer.from(data),
});

/** Its agent sends four bytes for each request. `files` has each task's stdout, newest first. */
async function start(definition: object = {}) {
  const cluster = await startCluster({ secure: true });
  const [agent] = cluster.agents;
  const files = new Map<string, string[]>();
  agent.onCall = ({ call: { read_file }, accept }) => {
    const [, task, older = "0"] =
      /executors\/([^/]+)\/.*\/stdout(?:\.(\d+))?$/.exec(read_file.path) ?? [];
    const [log = [], offset] = [files.get(task), Number(read_file.offset)];
    const file = log[Number(older)];
    if (file === undefined) return reply(404, "text/plain", "no such file");
    if (readLogAccept(accept, offset) === undefined) {
      const data = Buffer.from(file.slice(offset, offset + Number(read_file.length)));
      const message = { read_file: { size: BigInt(file.length), data } };
      return reply(200, "application/json", encodeJson("mesos.v1.agent.Response", message));
    }
    const whole = log.toReversed().join("");
    const data = Buffer.from(whole.slice(offset, offset + 4));
    const position = { after: "", offset: offset + data.length };
    const state = position.offset < whole.length ? "MORE" : "CURRENT";
    return reply(200, LOG_TYPE, encodeLogRecord({ position, state, hasGap: false, data }));
  };
  const token = await cluster.token({ kind: "framework", principal: "ann", roles: ["ml"] });
  const body = { command: "x", ...definition };
  const { id } = (await cluster.request("POST", "/runs", body, { token })).json;
  await cluster.advance(2_000);
  const get = async (query = "", as = token) => {
    const path = `/runs/${id}/log?${query}`;
    const { status, headers, text } = await cluster.request("GET", path, undefined, { token: as });
    return status === 200 ? text : `${status} ${headers.get("Rimrock-Error") ?? text}`;
  };
  return { cluster, agent, files, id, get };
}

test("a log is read across its rotated files, from an offset or from its last lines", async () => {
  const { files, id, get } = await start();
  expect(await get()).toBe("409 LOG_NOT_STARTED");
  files.set(id, ["ee\nfour\n", "two\nthr", "one\n"]);
  expect(await get()).toBe("one\ntwo\nthree\nfour\n");
  expect(await get("offset=9")).toBe("hree\nfour\n");
  const tails = [];
  for (const lines of [0, 1, 2, 3, 9]) tails.push((await get(`tail=${lines}`)).split("\n")[0]);
  expect(tails).toEqual(["", "four", "three", "two", "one"]);
  expect(await get("tail=1&offset=0")).toBe("400 PARAMETER_INVALID");
  expect(await get("instance=2")).toBe("404 LOG_NOT_FOUND");
});

test("another team cannot read a log", async () => {
  const { cluster, files, id, get } = await start();
  files.set(id, ["private"]);
  const other = await cluster.token({ kind: "framework", principal: "bob", roles: ["shop"] });
  expect(await get("", other)).toBe("404 NO_SUCH_OBJECT");
  expect(await get("", "")).toMatch(/^401/);
  expect(await get()).toBe("private");
});

test("the latest attempt is the default, but a follower waits for a retry", async () => {
  const { cluster, files, id, get } = await start({ retries: 1, backoff: { seconds: 60 } });
  files.set(id, ["first"]).set(`${id}_try2`, ["second"]);
  cluster.tasks()[0].end();
  await cluster.advance(1_000);
  expect([await get(), await get("follow=true")]).toEqual(["first", "409 LOG_NOT_STARTED"]);
  await cluster.advance(120_000);
  expect([await get(), await get("attempt=1")]).toEqual(["second", "first"]);
  expect(await get("attempt=3")).toBe("409 LOG_NOT_STARTED");
  cluster.tasks()[0].end();
  await cluster.advance(1_000);
  expect(await get("attempt=3")).toBe("404 LOG_NOT_FOUND");
});

test("following ends with the task, also if the agent does not report the end", async () => {
  const { cluster, files, id, get } = await start();
  files.set(id, ["one\n"]);
  const followed = get("follow=true");
  await cluster.advance(3_000);
  files.set(id, ["one\ntwo\n"]);
  cluster.tasks()[0].end("TASK_FINISHED");
  await cluster.advance(3_000);
  expect(await followed).toBe("one\ntwo\n");
});

test("the response names its call, which the local front door ends if the reader leaves", async () => {
  const { cluster, files, id } = await start();
  files.set(id, ["one\n"]);
  const { headers } = await cluster.request("GET", `/runs/${id}/log`);
  expect(headers.get("Rimrock-Call-Name")).toMatch(/^relay-1\//);
});

test("a response that cannot be completed breaks off, and an old agent is named", async () => {
  const { agent, files, id, get } = await start();
  files.set(id, ["one\ntwo\n"]);
  const serve = agent.onCall;
  agent.onCall = (call) => (call.call.read_file.offset ? reply(500, "", "") : serve(call));
  await expect(get()).rejects.toThrow(/was interrupted/);
  agent.onCall = () => reply(200, "application/json", "{}");
  expect(await get()).toBe("501 LOG_AGENT_TOO_OLD");
});

test("a run that has not started, or never will, has no log", async () => {
  const { cluster, id, get } = await start({ cpus: 99 });
  expect(await get()).toBe("409 LOG_NOT_STARTED");
  await cluster.request("POST", `/runs/${id}/kill`);
  expect(await get()).toBe("410 LOG_GONE");
});

test("without its machine, a log comes from the bucket if the caller owns the copy", async () => {
  const { cluster, agent, get } = await start();
  const { agent_id } = cluster.tasks()[0].info;
  cluster.tasks()[0].end("TASK_FINISHED");
  await cluster.advance(1_000);
  expect(await get()).toBe("410 LOG_GONE");
  agent.disconnect();
  await cluster.advance(200_000);
  expect(await get()).toBe("503 LOG_UNREACHABLE");
  await cluster.request("POST", "/api/v1", {
    type: "MARK_AGENT_GONE",
    mark_agent_gone: { agent_id },
  });
  expect(await get()).toBe("410 LOG_GONE");

  const headers = { "x-amz-meta-owner": btoa("ann"), "x-amz-meta-skipped": "4" };
  const settings = { url: "http://b.invalid", keyId: "k", secret: new Secret("s"), tailBytes: 99 };
  const bucket = new Bucket(settings, async () => new Response("two\nthree\n", { headers }));
  cluster.site.options = { bucket };
  cluster.site.newEdge();
  expect(await get()).toMatch(/^\n\[rimrock: .*no longer kept\]\ntwo\nthree\n$/);
  expect([await get("tail=1"), await get("offset=6")]).toEqual(["three\n", "o\nthree\n"]);
  headers["x-amz-meta-owner"] = btoa("bob");
  expect(await get()).toBe("410 LOG_GONE");
});
