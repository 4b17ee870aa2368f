/**
 * For up to five minutes after a deployment the edge and the objects behind it may be of two
 * versions. Here one of the two is this checkout's, the other one an earlier release's.
 */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { Miniflare } from "miniflare";
import { afterEach, expect, test } from "vitest";
import { bundleIntoCache } from "../../agent/dev/bundle.mjs";
import { workerSettings } from "../../agent/dev/control-plane.ts";
import { startBatch } from "../e2e/batch.ts";
import { endEverything, newFolder, startAgent } from "../e2e/harness.ts";
import { sample } from "../support/repetitions.ts";
import { stored } from "./release-files.ts";

let miniflare: Miniflare | undefined;

afterEach(async () => {
  await miniflare?.dispose();
  miniflare = undefined;
  await endEverything();
});

const BUNDLES = {
  "570e928": "worker-570e928.mjs",
  ab29c742: "ab29c742-worker.mjs",
  "88ec2754": "88ec2754-worker.mjs",
  "4753b7ef": "4753b7ef-worker.mjs",
  e7e98ed1: "e7e98ed1-worker.mjs",
  bbeb228f: "bbeb228f-worker.mjs",
};

async function current(): Promise<string> {
  return readFileSync(join(await bundleIntoCache(), "worker.mjs"), "utf8");
}

/** A control plane of two versions; returns its URL. */
async function serve(scripts: { edge: string; object: string }): Promise<string> {
  const { durableObjects: all, ...runtime } = workerSettings;
  const settings = { ...runtime, bindings: { RIMROCK_OPEN: "yes" } };
  const classesOf = (script: string) =>
    Object.entries(all).filter(([, { className }]) => script.includes(className));
  const modules = (contents: string) => [
    { type: "ESModule" as const, path: "worker.mjs", contents },
  ];
  // A new class always runs the new version.
  const ofEdge = classesOf(scripts.edge).map(([name, object]) => [
    name,
    scripts.object.includes(object.className) ? { ...object, scriptName: "objects" } : object,
  ]);
  miniflare = new Miniflare({
    host: "127.0.0.1",
    port: 0,
    cf: false,
    cache: false,
    workers: [
      {
        ...settings,
        name: "edge",
        modules: modules(scripts.edge),
        durableObjects: Object.fromEntries(ofEdge),
        unsafeDirectSockets: [{ host: "127.0.0.1", port: 0 }],
      },
      {
        ...settings,
        name: "objects",
        modules: modules(scripts.object),
        durableObjects: Object.fromEntries(classesOf(scripts.object)),
      },
    ],
  });
  await miniflare.ready;
  return (await miniflare.unsafeGetDirectURL("edge")).href.replace(/\/$/, "");
}

const RELEASES = sample(2, Object.keys(BUNDLES));

test.each(RELEASES.flatMap((release) => ["edge", "object"].map((newer) => [newer, release])))(
  "while only the %s is newer than %s, frameworks, agents and operators are served",
  async (newer, release) => {
    const released = stored(BUNDLES[release]).toString();
    const scripts = { edge: released, object: released, [newer]: await current() };
    const url = await serve(scripts);
    startAgent(url, newFolder(), ["--resources", "cpus:1;mem:512"]);
    const commands = new Map([
      ["good", "echo good"],
      ["bad", "exit 7"],
      ["long", "sleep 1000"],
    ]);
    const batch = startBatch(url, commands);
    expect((await batch.untilEnded("good", 30_000)).state).toBe("TASK_FINISHED");
    expect((await batch.untilEnded("bad", 30_000)).message).toContain("status 7");
    await batch.untilAllRun();
    const paths = ["/state", "/slaves", "/tasks", "/roles", "/metrics/snapshot", "/flags"];
    for (const path of [...paths, "/why?framework=test", "/policy", "/priorities", "/audit"]) {
      const answer = await fetch(`${url}${path}`);
      expect([path, answer.status]).toEqual([path, 200]);
      await answer.json();
    }
    const post = (path: string, body: object): Promise<Response> =>
      fetch(`${url}${path}`, {
        method: "POST",
        headers: { "Content-Type": "application/json", Accept: "application/json" },
        body: JSON.stringify(body),
      });
    for (const type of ["GET_STATE", "GET_MASTER", "GET_AGENTS", "GET_FLAGS", "GET_ROLES"]) {
      expect([type, (await post("/api/v1", { type })).status]).toEqual([type, 200]);
    }
    const weights = { weight_infos: [{ role: "web", weight: 2 }] };
    const change = { type: "UPDATE_WEIGHTS", update_weights: weights };
    expect((await post("/api/v1", change)).status).toBe(200);

    const { frameworks } = (await (await fetch(`${url}/frameworks`)).json()) as {
      frameworks: { id: string }[];
    };
    const kill = { framework_id: frameworks[0]?.id, task_id: "long" };
    const killed = await post("/kill-task", kill);
    const said = await killed.text();
    if (release !== "570e928") {
      expect(killed.ok, said).toBe(true);
      expect((await batch.untilEnded("long", 30_000)).state).toBe("TASK_KILLED");
      const created = await post("/runs", { command: "true", instances: 2, gang: {} });
      const { id } = (await created.json()) as { id: string };
      await expect
        .poll(async () => (await fetch(`${url}/runs/${id}`)).json())
        .toMatchObject({ state: "FINISHED" });
    } else if (newer === "object") expect(killed.status).toBe(404);
    else {
      expect([killed.status, said]).toEqual([503, expect.stringContaining("within five minutes")]);
      // A call that the objects do not know leaves the framework's stream open.
      expect(batch.updates.get("long")?.at(-1)?.state).toBe("TASK_RUNNING");
    }
    await batch.end();
  },
);
