/** Clusters that earlier releases stored. `releases/README.md` describes the files. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { afterEach, expect, test } from "vitest";
import { bundleIntoCache } from "../../agent/dev/bundle.mjs";
import type { ControlPlane } from "../../agent/dev/control-plane.ts";
import { defined } from "../../worker/std/assert.ts";
import { startBareControlPlane } from "../e2e/bare-control-plane.ts";
import { endEverything } from "../e2e/harness.ts";
import { unpackArchive, unpackBundle } from "./release-files.ts";

/** What a restart changes in any release. */
const VOLATILE = /^(offered_resources.*|active|cursor)$/;
const GROUPS = 7;
const ROLES_PER_GROUP = 100;
const PATIENT = { timeout: 60_000 };

let plane: ControlPlane | undefined;
let url = "";
let starts = 0;

afterEach(async () => {
  await plane?.stop();
  plane = undefined;
  await endEverything();
});

async function start(folder: string, script?: string): Promise<void> {
  await plane?.stop();
  const bundles = await bundleIntoCache();
  plane = await startBareControlPlane({
    script: script ?? join(bundles, "worker.mjs"),
    agentScript: join(bundles, "rimrock-agent.mjs"),
    folder: join(folder, "control-plane"),
    variables: { RIMROCK_OPEN: "yes" },
    logFile: join(folder, "log"),
    report: () => {},
    onStart: (port) => {
      url = `http://127.0.0.1:${port}`;
      starts++;
    },
  });
}

/** Texts for people that are made for each response, and are not stored. */
const REWORDED = new Map([["By hand", "Manual (no schedule)"]]);

async function read(path: string) {
  return JSON.parse(await (await fetch(`${url}${path}`)).text());
}

async function post(path: string, body: object) {
  const headers = { "Content-Type": "application/json" };
  const answer = await fetch(url + path, { method: "POST", headers, body: JSON.stringify(body) });
  const text = await answer.text();
  expect(answer.ok, text).toBe(true);
  return JSON.parse(text);
}

async function expectOldAnswers(folder: string, except: readonly string[] = []): Promise<void> {
  const answers: Record<string, object> = JSON.parse(
    readFileSync(join(folder, "answers.json"), "utf8"),
    (key, value) => (VOLATILE.test(key) ? undefined : (REWORDED.get(value) ?? value)),
  );
  for (const [path, answer] of Object.entries(answers)) {
    if (except.includes(path)) continue;
    // A start records the usage of each hour since the recording, and a hook skips those events
    // in the background.
    if (path === "/hooks") await expect.poll(() => read(path), PATIENT).toMatchObject(answer);
    else expect(await read(path), path).toMatchObject(answer);
  }
}

test.each([2, 3, 4, 5, 7, 8, 11, 12, 13, 14, 15])(
  "a cluster of format %i answers as its own release did",
  async (format) => {
    const folder = unpackArchive(`format-${format}`);
    await start(folder);
    await expectOldAnswers(folder);
  },
);

test("0.3.0 opens a cluster that today's release has changed, and can be upgraded again", async () => {
  const folder = unpackArchive("format-15");
  const service = { id: "later", cmd: "sleep 1000", instances: 0 };
  await start(folder);
  await post("/services", service);
  await post("/jobs", { name: "later", cmd: "true" });
  const { id } = await post("/runs", { command: "true", cpus: 1, mem: 32, hold: true });
  const expectAll = async (env: object): Promise<void> => {
    expect(await read("/services/definition?id=later")).toMatchObject({ cmd: service.cmd, env });
    expect(await read("/jobs/job?name=later")).toMatchObject({ name: "later" });
    expect(await read(`/runs/${id}`)).toMatchObject({ id });
    await expectOldAnswers(folder, ["/audit", "/runs", "/services/deployments"]);
  };

  await start(folder, unpackBundle("bbeb228f", "worker"));
  await expectAll({});
  await post("/services", { ...service, env: { VERSION: "2" } });

  await start(folder);
  await expectAll({ VERSION: "2" });
});

test("0.2.0 refuses a cluster that today's has started, and harms nothing", async () => {
  const folder = unpackArchive("format-14");
  await start(folder);
  await expectOldAnswers(folder);
  await start(folder, unpackBundle("e7e98ed1", "worker"));
  expect(await weigh(1)).toBeGreaterThanOrEqual(500);
  await expect
    .poll(() => readFileSync(join(folder, "log"), "utf8"))
    .toContain("a newer release of Rimrock");
  await start(folder);
  await expectOldAnswers(folder);
});

/** One commit of about 200,000 characters, so forty make a checkpoint. */
async function weigh(weight: number): Promise<number> {
  const weights = Array.from({ length: ROLES_PER_GROUP }, (_, at) => ({
    role: `g${weight % GROUPS}-${at}-`.padEnd(200, "x"),
    weight,
  }));
  const answer = await fetch(`${url}/weights`, { method: "PUT", body: JSON.stringify(weights) });
  await answer.text();
  return answer.status;
}

/** Each group has one weight, and these are the latest up to `answered` or the call after it. */
async function expectWeights(answered: number): Promise<void> {
  const all: { role: string; weight: number }[] = await read("/weights");
  const weights = all.filter(({ role }) => role !== "web").map(({ weight }) => weight);
  const last = weights.includes(answered + 1) ? answered + 1 : answered;
  const length = GROUPS * ROLES_PER_GROUP;
  expect(weights.sort((one, other) => other - one)).toEqual(
    Array.from({ length }, (_, at) => last - Math.floor(at / ROLES_PER_GROUP)),
  );
}

test.each([6, 10])(
  "a cluster of format %i stays whole through checkpoints, kill -9 and an earlier release",
  async (format) => {
    const folder = unpackArchive(`format-${format}`);
    await start(folder);
    await expectOldAnswers(folder);
    let answered = 1;
    for (let round = 0; round < 2; round++) {
      for (let call = 0; call < 80; call++) expect(await weigh(++answered)).toBe(200);
      const [before, last] = [starts, weigh(answered + 1).catch(() => {})];
      await (await fetch(`${url}/health`)).text();
      process.kill(defined(plane?.identity(), "workerd runs").pid, "SIGKILL");
      if ((await last) === 200) answered++;
      await expect.poll(() => starts, PATIENT).toBeGreaterThan(before);
      await expectWeights(answered);
    }

    await start(folder, unpackBundle("570e928", "worker"));
    expect(await weigh(1_000)).toBeGreaterThanOrEqual(500);
    await expect
      .poll(() => readFileSync(join(folder, "log"), "utf8"))
      .toContain("a newer release of Rimrock");

    await start(folder);
    await expectWeights(answered);
    await expectOldAnswers(folder, ["/weights", "/audit"]);
  },
);
