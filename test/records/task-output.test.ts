/** Who may write and read the bucket. test/e2e/tasks/task-output.slow.test.ts checks signatures. */
import { expect, test } from "vitest";
import { Bucket } from "../../worker/http/bucket.ts";
import { Secret } from "../../worker/std/secret.ts";
import { Lab, OWNER } from "../access/walk/lab.ts";
import { TestDeployment } from "../control-plane/deployment.ts";

const file = { framework: "f", task: "t", stream: "stdout", bytes: 1024, skipped_bytes: 0 };
const PATH = "/task-output?agent=a&framework=f&task=t";

function sign(lab: Lab, files: readonly object[] = [file], as = lab.tokens.agent) {
  return lab.json("/agent-link/v1/output", { as, body: { ...lab.session, files } });
}

test("an agent gets bounded URLs below its own id, whatever it calls its tasks", async () => {
  const lab = await Lab.start();
  const ids = ["..", "../../x", "%2e%2e", "a?b#c", "", "é".repeat(127)];
  const { uploads } = await sign(
    lab,
    ids.map((id) => ({ ...file, framework: id, task: id, container: id })),
  );
  const paths = new Set(uploads.map(({ url }: { url: string }) => new URL(url).pathname));
  const own = new RegExp(`^/default/${lab.session.agent_id.value}(/_[0-9a-f]{64}){3}/stdout$`);
  expect([...paths]).toEqual(ids.map(() => expect.stringMatching(own)));
  for (const wrong of [{ bytes: 1025 }, { stream: "x" }, { owner: "o".repeat(1025) }]) {
    await expect(sign(lab, [{ ...file, ...wrong }])).rejects.toThrow(/^400/);
  }
  await expect(sign(lab, Array(65).fill(file))).rejects.toThrow(/^400/);
});

test("an agent that is marked gone uploads for two more minutes, and no other as it", async () => {
  const lab = await Lab.start();
  await lab.call("MARK_AGENT_GONE", { agent_id: lab.session.agent_id });
  expect((await sign(lab)).uploads).toHaveLength(1);
  await expect(sign(lab, [file], await lab.machine())).rejects.toThrow(/^409/);
  await lab.site.clock.runUntil(lab.site.clock.nowMs + 120_000);
  await expect(sign(lab)).rejects.toThrow(/^401/);
});

test("the object's owner and user decide who reads a task that nobody remembers", async () => {
  const lab = await Lab.start();
  const { site, tokens } = lab;
  const other = await lab.token("framework", "other");
  expect(await site.status(PATH, { as: tokens.framework })).toBe(200);
  expect(await site.status(PATH, { as: other })).toBe(403);
  expect(await site.status(`${PATH}&owner=other`, { as: other })).toBe(400);
  await lab.setAcls({
    access_sandboxes: [{ principals: { type: "NONE" }, users: { values: ["u"] } }],
  });
  expect(await site.status(PATH, { as: tokens.operator })).toBe(403);
});

test("the master relays who may read an agent's log", async () => {
  const lab = await Lab.start();
  void lab.serveCalls();
  const body = { type: "READ_FILE", read_file: { path: "/slave/log", offset: 0 } };
  const read = (as: string) =>
    lab.site.status(`/agent/${lab.session.agent_id.value}/api/v1`, { as, body });
  // The lab's agent has no files.
  expect([await read(lab.tokens.operator), await read(lab.tokens.framework)]).toEqual([404, 403]);
  await lab.setAcls({
    access_mesos_logs: [{ principals: { values: [OWNER] }, logs: { type: "NONE" } }],
  });
  expect(await read(lab.tokens.operator)).toBe(403);
});

test("without a bucket agents are offered none, and open reads do not open output", async () => {
  const lab = new Lab(await TestDeployment.start({ openRealms: ["readonly", "agents"] }));
  expect(await lab.register("", "s")).not.toHaveProperty("output_tail_bytes");
  expect(await lab.site.status(PATH)).toBe(401);
  await expect(lab.json(PATH)).rejects.toThrow(/^404.*RIMROCK_OUTPUT_BUCKET/);
  await expect(lab.json("/task-output?agent=a")).rejects.toThrow(/^400.*'framework'/);
});

test.each([
  [404, "NoSuchKey", /^404/],
  [404, "NoSuchBucket", /^502.*answers 404 NoSuchBucket\./],
  [403, "AccessDenied", /^502.*answers 403 AccessDenied\./],
])("the bucket's %i %s is explained", async (status, code, expected) => {
  const site = await TestDeployment.start();
  const settings = {
    url: "http://bucket.invalid",
    keyId: "k",
    secret: new Secret("s"),
    tailBytes: 1,
  };
  site.options = {
    bucket: new Bucket(settings, async () => new Response(`<Code>${code}</Code>more`, { status })),
  };
  site.newEdge();
  await expect(site.json(PATH)).rejects.toThrow(expected);
});
