import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterEach, expect, test } from "vitest";
import { endEverything, newFolder, rimrock, startAgent, until } from "../harness.ts";
import { createCluster } from "../shared-cluster.ts";

afterEach(endEverything);

test("a stopped agent is not offered, its task keeps running, and new work waits for it", async () => {
  const cluster = await createCluster();
  const [workDirectory, folder] = [newFolder(), newFolder()];
  const [started, gate] = [join(folder, "started"), join(folder, "gate")];
  const run = (...command: readonly string[]) =>
    rimrock(["run", "--master", cluster.url, "--", "sh", "-c", ...command]);
  const why = async (): Promise<string> => {
    const asked = rimrock(["why", "task", "cpus:0.1;mem:32", "--master", cluster.url, "--json"]);
    await asked.ended;
    return asked.out.join("\n");
  };
  const first = startAgent(cluster.url, workDirectory);
  const long = run(`echo $$ > ${started}; while [ ! -e ${gate} ]; do sleep 0.1; done; exit 5`);
  await until(() => existsSync(started) && readFileSync(started, "utf8") !== "", {
    what: () => `the task runs; it says:\n${[...first.err, ...long.err].join("\n")}`,
  });
  first.child.kill("SIGTERM");
  expect(await first.ended).toBe(0);
  expect(await why()).toContain("AGENT_LEFT");
  const later = run("exit 6");
  writeFileSync(gate, "");
  startAgent(cluster.url, workDirectory);
  expect(await later.ended).toBe(6);
  expect(await long.ended).toBe(5);
}, 120_000);
