/** Task output in MinIO, which checks signatures, from a closed cluster and a real agent. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { putSigned } from "../../../agent/host/output/put.ts";
import { Outward } from "../../../agent/http-client/outward.ts";
import { Bucket } from "../../../worker/http/bucket.ts";
import {
  findOutput,
  type mesos,
  Operator,
  type records,
  Scheduler,
  scalar,
} from "../../../worker/sdk/index.ts";
import { Secret } from "../../../worker/std/secret.ts";
import { startProxy } from "../../support/http-proxy.ts";
import { requirement } from "../../support/require.ts";
import {
  endEverything,
  freePort,
  newFolder,
  rimrock,
  startAgent,
  startCluster,
  succeed,
  textOf,
} from "../harness.ts";
import { keyId, secret, startBucket } from "../minio.ts";

const minio = requirement("minio");
let url = "";

async function startClosed() {
  const env = {
    RIMROCK_OPEN: "no",
    RIMROCK_OUTPUT_BUCKET: `${url}/prefix`,
    RIMROCK_OUTPUT_KEY: `${keyId}:${secret}`,
    RIMROCK_OUTPUT_TAIL: "1KB",
  };
  const { url: master, dataDir, pidOf } = await startCluster({ agents: 0, env });
  expect(readFileSync(`/proc/${pidOf("front-door")}/environ`, "latin1")).not.toContain(secret);
  const token = readFileSync(join(dataDir, "admin-token"), "utf8").trim();
  const admin = new Operator({ master, credentials: { token } });
  const newToken = async (terms: object): Promise<string> =>
    JSON.parse(await admin.json({ path: "/tokens", method: "POST", body: JSON.stringify(terms) }))
      .token;
  const agent = startAgent(master, newFolder(), ["--port", String(await freePort())], {
    RIMROCK_AGENT_JOIN: await newToken({ kind: "join" }),
  });
  const owner = {
    master,
    credentials: { token: await newToken({ kind: "framework", principal: "zoë" }) },
  };
  const run = (...args: string[]) =>
    succeed(rimrock(args, { env: { RIMROCK_MASTER: master, RIMROCK_TOKEN: token } }));
  return { admin, agent, owner, run };
}

function launches({ agent_id, framework_id }: mesos.Offer): mesos.OfferOperation[] {
  const resources = [scalar("cpus", 0.1), scalar("mem", 32), scalar("disk", 1)];
  const task = (name: string, more: object) => ({
    name,
    task_id: { value: name },
    agent_id,
    resources,
    ...more,
  });
  const executor = (value: string) => ({ executor_id: { value }, framework_id, resources });
  const task_infos = [
    task("long", { command: { value: "seq 1000; echo oops >&2" } }),
    task("last", { command: { value: "echo until the end; exec sleep 600" } }),
    task("custom", {
      executor: { ...executor("own"), command: { value: "echo from the executor" } },
    }),
  ];
  const tasks = [task("grouped é", { command: { value: "echo in a group" } })];
  return [
    { type: "LAUNCH", launch: { task_infos } },
    {
      type: "LAUNCH_GROUP",
      launch_group: { executor: { ...executor("group"), type: "DEFAULT" }, task_group: { tasks } },
    },
  ];
}

describe.skipIf(minio.missing)(minio.title("a bucket"), () => {
  beforeAll(async () => {
    url = await startBucket();
  });
  afterAll(endEverything);

  test("takes through a proxy exactly the upload that was signed", async () => {
    const proxy = await startProxy();
    onTestFinished(() => proxy.close());
    Object.assign(process.env, { http_proxy: proxy.url, no_proxy: "127.0.0.1" });
    const bucketAt = (at: string) =>
      new Bucket({ url: at, keyId, secret: new Secret(secret), tailBytes: 9 });
    const name = { cluster: "c", agent: "mine", framework: "f", task: "t", stream: "stdout" };
    const upload = await bucketAt(url.replace("127.0.0.1", "bucket.test")).signUpload({
      ...name,
      bytes: 2,
      skipped_bytes: 5n,
      owner: "me",
    });
    const outward = new Outward({ keepAlive: false });
    const put = (text: string, from = "", to = "") =>
      putSigned(outward, JSON.parse(JSON.stringify(upload).replace(from, to)), Buffer.from(text));
    const refused = { ok: false, error: "the bucket answers 403 SignatureDoesNotMatch" };
    expect(await put("abc", '"2"', '"3"')).toEqual(refused);
    expect(await put("ab", "/mine/", "/other/")).toEqual(refused);
    expect(await put("ab", btoa("me"), btoa("you"))).toEqual(refused);
    expect(await bucketAt(url).read(name)).toEqual({ ok: true, value: undefined });
    expect(await put("ab")).toMatchObject({ ok: true });
    expect(await bucketAt(url).read(name)).toMatchObject({
      value: { place: { owner: "me" }, skippedBytes: 5 },
    });
    expect(proxy.asked).toHaveLength(4);
  });

  test("has the output of every kind of task once their machine is gone", async () => {
    const { admin, agent, owner, run } = await startClosed();
    const scheduler = new Scheduler({
      ...owner,
      framework: { name: "f", user: "", principal: "zoë" },
    });
    const leave = new AbortController();
    onTestFinished(() => leave.abort());
    let agent_id = { value: "" };
    const follow = async () => {
      for await (const event of scheduler.subscribe(leave)) {
        const [offer] = event.type === "OFFERS" ? event.offers : [];
        if (offer === undefined || agent_id.value !== "") continue;
        agent_id = offer.agent_id;
        await scheduler.accept({ offer_ids: [offer.id], operations: launches(offer) });
      }
    };
    const following = follow();
    const reader = new Operator(owner);
    const list = async () =>
      (await reader.records.get<{ tasks: records.TaskRecord[] }>("/tasks/search", { sort: "name" }))
        .tasks;
    const outputs = async () =>
      Promise.all((await list()).map((task) => findOutput(reader, task, "stdout")));
    const patience = { timeout: 90_000, interval: 200 };
    const states = ["FAILED", "FINISHED", "RUNNING", "FINISHED"].map((state) => ({
      state: `TASK_${state}`,
    }));
    await expect.poll(list, patience).toMatchObject(states);
    await expect
      .poll(outputs, patience)
      .toMatchObject([18, 11, 14, 3893].map((size) => ({ size })));
    expect(textOf(await run("agent", "logs", agent_id.value))).toMatch(
      /task long of .* is TASK_FINISHED/,
    );

    await admin.change({ type: "MARK_AGENT_GONE", mark_agent_gone: { agent_id } });
    await agent.ended;
    const kept = (await outputs()).map(
      (found) => "data" in found && Buffer.from(found.data).toString(),
    );
    expect(kept, textOf(agent)).toEqual([
      "from the executor\n",
      "in a group\n",
      "until the end\n",
      expect.stringMatching(/^746\n.*\n1000\n$/s),
    ]);
    const shown = await run("logs", "--all", "--tail", "1", "long");
    expect(shown.out).toEqual(["1000"]);
    expect(shown.err).toContain("oops");
    expect(textOf(shown)).toMatch(/copy in the storage bucket.*first 2872 bytes/);
    leave.abort();
    await following;
  });
});
