import { spawnSync } from "node:child_process";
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
import { requirement } from "../../support/require.ts";

afterEach(endEverything);

const redis = requirement("redis");
const patiently = { timeout: 60_000, interval: 50 };

test.skipIf(redis.missing)(
  redis.title("a set of Redis servers keeps its data through crashes and an update"),
  async () => {
    const cluster = await startCluster();
    const cwd = newFolder();
    const ask = (member: number, ...words: string[]) =>
      spawnSync("redis-cli", ["-s", join(cwd, `${member}`), ...words], {
        encoding: "utf8",
      }).stdout.trim();
    const deploy = async (databases: number) => {
      const socket = `'${cwd}'/$RIMROCK_MEMBER_INDEX`;
      const storage = `--dir data --appendonly yes --databases ${databases}`;
      const command = { value: `redis-cli -e -s ${socket} ping` };
      const app = {
        id: "store",
        cmd: `exec redis-server --port 0 --unixsocket ${socket} ${storage}`,
        instances: 2,
        cpus: 0.1,
        backoffSeconds: 0,
        container: {
          type: "MESOS",
          volumes: [{ containerPath: "data", mode: "RW", persistent: { size: 10 } }],
        },
        healthChecks: [{ protocol: "COMMAND", command, intervalSeconds: 0.2 }],
        rimrock: { set: {}, drainSeconds: 0 },
      };
      writeFileSync(join(cwd, "store.json"), JSON.stringify(app));
      const run = rimrock(["service", "deploy", "store.json", "--wait", "--master", cluster.url], {
        cwd,
      });
      expect(await run.ended, textOf(run)).toBe(0);
    };
    const stored = () => [0, 1].map((member) => ask(member, "get", "name"));

    await deploy(1);
    ask(0, "set", "name", "first");
    ask(1, "set", "name", "second");
    await killAndAwaitRestart(cluster, "control-plane");
    ask(0, "shutdown");
    await expect.poll(stored, patiently).toEqual(["first", "second"]);

    await deploy(2);
    expect(ask(0, "config", "get", "databases")).toBe("databases\n2");
    expect(stored()).toEqual(["first", "second"]);
  },
);
