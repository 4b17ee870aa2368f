import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { afterEach, expect, test } from "vitest";
import { endEverything, ROOT, rimrock, startProcess, succeed } from "../harness.ts";
import { createCluster, createClusterWithAgent } from "../shared-cluster.ts";

afterEach(endEverything);

test("a master reports its build time, user and commit", async () => {
  const { url } = await createCluster();
  const version = (await (await fetch(`${url}/version`)).json()) as Record<string, unknown>;
  expect(version).toMatchObject({
    version: expect.stringMatching(/^\d+\.\d+\.\d+$/),
    build_date: expect.stringMatching(/^\d{4}-\d\d-\d\d$/),
    build_user: expect.stringMatching(/./),
  });
  const builtMs = Number(version.build_time) * 1_000;
  expect(new Date(builtMs).toISOString().slice(0, 10)).toBe(version.build_date);
  expect(builtMs).toBeLessThanOrEqual(Date.now());
  expect(version.git_sha).toEqual(commit());
});

test("an agent reports its version, which `rimrock version` shows", async () => {
  const own = JSON.parse(readFileSync(join(ROOT, "package.json"), "utf8")).version;
  const { url } = await createClusterWithAgent();
  const asked = await succeed(rimrock(["version", "--json", "--master", url]));
  const { master_rimrock, agents } = JSON.parse(asked.out.join(""));
  expect([master_rimrock, Object.keys(agents)]).toEqual([own, [own]]);
});

test("both programs print their own version first", async () => {
  const own = JSON.parse(readFileSync(join(ROOT, "package.json"), "utf8")).version;
  for (const word of ["--version", "-v", "-V"]) {
    const asked = rimrock([word]);
    expect(await asked.ended).toBe(0);
    expect(asked.out).toEqual([`rimrock ${own}`]);
  }
  const agent = startProcess(process.execPath, [
    join(ROOT, "agent/bin/rimrock-agent.mjs"),
    "--version",
  ]);
  expect(await agent.ended).toBe(0);
  expect(agent.out).toEqual([`rimrock-agent ${own} (speaks Mesos 1.12.0)`]);
});

/** Undefined if these sources are not a checkout. */
function commit(): unknown {
  try {
    const args = ["rev-parse", "HEAD"];
    execFileSync("git", args, { cwd: ROOT, stdio: "ignore" });
    return expect.stringMatching(/^[0-9a-f]{9,40}(-dirty)?$/);
  } catch {
    return undefined;
  }
}
