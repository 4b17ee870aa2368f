/** `rimrock volume move` between two real agents, interrupted and repeated. */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, expect, test } from "vitest";
import { Operator } from "../../../worker/sdk/index.ts";
import {
  endEverything,
  freePort,
  newFolder,
  rimrock,
  says,
  startAgent,
  succeed,
  textOf,
} from "../../e2e/harness.ts";
import { createCluster } from "../../e2e/shared-cluster.ts";

afterAll(endEverything);

test.each([
  ["an instance's", { name: "data", size: 20 }],
  ["a shared", { shared: "data", path: "data", size: 20 }],
])(
  "%s volume keeps its last write through Ctrl-C, kill -9 and a repeat",
  async (_, volume) => {
    const { url } = await createCluster();
    const { services, volumes } = new Operator({ master: url });
    const cli = (...words) => rimrock(words, { env: { RIMROCK_MASTER: url } });
    const work = { a: newFolder(), b: newFolder() };
    const add = async (host) =>
      says(
        startAgent(url, work[host], ["--hostname", host, "--port", `${await freePort()}`]),
        /registered as/,
      );
    await add("a");
    // It stops only when the test lets it, which holds the move at that point.
    const onStop = "until rm data/go; do sleep 0.1; done; echo stop >>data/log; exit";
    await services.deploy({
      id: "/shop/db",
      cmd: `trap '${onStop}' TERM; test -e data/big || head -c 10M /dev/urandom >data/big; echo start >>data/log; sleep 600 & wait`,
      ...{ cpus: 0.1, mem: 64, volumes: [volume], taskKillGracePeriodSeconds: 100 },
      rimrock: { proofSeconds: 1, drainSeconds: 0 },
    });
    await succeed(cli("service", "wait", "/shop/db"));
    await add("b");
    const list = async () =>
      (await volumes.list()).volumes.sort((x, y) => x.hostname.localeCompare(y.hostname));
    const file = (it, name) => join(work[it.hostname], "volumes/roles", it.role, it.id, name);
    const logOf = (it) =>
      expect.poll(() => readFileSync(file(it, "log"), "utf8"), { timeout: 40_000 });
    const move = () => cli("volume", "move", "/shop/db", "--agent", "b");
    const [old] = await list();
    const interrupt = async (signal) => {
      const moving = move();
      await says(moving, /Stopping/);
      moving.child.kill(signal);
      expect(await moving.ended).not.toBe(0);
      writeFileSync(file(old, "go"), "");
    };
    await logOf(old).toBe("start\n");
    await interrupt("SIGINT");
    await logOf(old).toBe("start\nstop\nstart\n");
    expect(await list()).toHaveLength(1);
    await interrupt("SIGKILL");
    await logOf(old).toBe("start\nstop\nstart\nstop\n");
    // The repeat ends the first pause, so the service may start once more.
    writeFileSync(file(old, "go"), "");
    expect(textOf(await succeed(move()))).toContain(`volume delete ${old.name}`);
    const both = await list();
    expect(both).toMatchObject([{ id: old.id, state: "detached" }, { state: "in-use" }]);
    await logOf(both[1]).toBe(`${readFileSync(file(old, "log"))}start\n`);
    expect(Buffer.compare(...both.map((it) => readFileSync(file(it, "big"))))).toBe(0);
    expect(textOf(await succeed(move()))).toContain("already on b");
    expect(textOf(await succeed(cli("volume", "list")))).toMatch(/in-use +b +20 MB +10(\.\d+)? MB/);
    writeFileSync(file(both[1], "go"), "");
    await succeed(cli("service", "delete", "/shop", "--wait"));
  },
  180_000,
);
