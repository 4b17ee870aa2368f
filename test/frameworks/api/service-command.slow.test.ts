import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterEach, expect, test } from "vitest";
import {
  endEverything,
  killAndAwaitRestart,
  newFolder,
  rimrock,
  startCluster,
  textOf,
} from "../../e2e/harness.ts";

afterEach(endEverything);

const patiently = { timeout: 60_000, interval: 50 };

test("--wait outlasts kill -9 of the control plane, and logs follow an update", async () => {
  const cluster = await startCluster();
  const cwd = newFolder();
  const service = (line: string) =>
    rimrock(["service", ...line.split(" "), "--master", cluster.url], { cwd });
  const command = { value: `test -e '${cwd}/gate'` };
  const web = (cmd: string) =>
    JSON.stringify({
      id: "web",
      cmd,
      cpus: 0.1,
      healthChecks: [{ protocol: "COMMAND", command, intervalSeconds: 0.2 }],
      rimrock: { drainSeconds: 0 },
    });
  writeFileSync(join(cwd, "old.ts"), `export default ${web("echo old; exec sleep 600")} as const`);
  writeFileSync(join(cwd, "new.json"), web("echo new >&2; exec sleep 600"));
  writeFileSync(
    join(cwd, "bad.yaml"),
    "id: bad\ncmd: echo oops >&2; exit 3\ncpus: 0.1\nrimrock: {crashLimit: 1, proofSeconds: 500}",
  );

  const waiting = service("deploy old.ts --wait");
  await expect.poll(() => textOf(waiting), patiently).toContain("0 of 1 ready");
  await killAndAwaitRestart(cluster, "control-plane");
  writeFileSync(join(cwd, "gate"), "");
  expect(await waiting.ended, textOf(waiting)).toBe(0);

  const logs = service("logs web -f");
  await expect.poll(() => textOf(logs), patiently).toContain(" | old");
  expect(await service("deploy new.json").ended).toBe(0);
  const bad = service("deploy bad.yaml --wait");
  expect(await bad.ended).toBe(1);
  expect(textOf(bad)).toMatch(/a task failed.*status 3.*\| oops/s);
  const failure = service("logs bad");
  await expect.poll(() => textOf(failure), patiently).toMatch(/status 3.*oops/s);
  await expect.poll(() => textOf(logs), patiently).toContain(" | new");
});
