/** Steps and shared volumes with an image, on a real agent. */
import { chmodSync, existsSync, mkdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, expect, onTestFinished, test } from "vitest";
import { Operator } from "../../../worker/sdk/index.ts";
import { busyboxLayer } from "../../agent/containerizer/images/image-lab.ts";
import {
  endEverything,
  freePort,
  newFolder,
  rimrock,
  says,
  startAgent,
  succeed,
  textOf,
  until,
} from "../../e2e/harness.ts";
import { createCluster } from "../../e2e/shared-cluster.ts";
import { startImageRegistry } from "../../support/image-registry.ts";
import { requirement } from "../../support/require.ts";
import { tarOf } from "../../support/tar.ts";

const cgroups = requirement("cgroups");
afterAll(endEverything);

const own = { userId: 1234, groupId: 1235 };
const layers = () => [
  busyboxLayer(),
  tarOf([
    { name: "data/", type: "5", mode: 0o751, ...own },
    { name: "data/sub/", type: "5", mode: 0o755, ...own },
    { name: "data/sub/seed", content: "seed\n", mode: 0o4644, ...own },
    { name: "data/twin", type: "1", link: "data/sub/seed" },
    { name: "data/gone", content: "" },
    { name: "data/link", type: "2", link: "sub/seed" },
  ]),
  tarOf([{ name: "data/.wh.gone", content: "" }]),
];

test.skipIf(cgroups.missing).each(["trusted", "strict"])(
  cgroups.title("a volume is filled once, shared, and restored (%s)"),
  async (mode) => {
    const [{ url }, registry] = await Promise.all([createCluster(), startImageRegistry()]);
    onTestFinished(() => registry.close());
    registry.push("public/app:1", { layers: layers(), config: { Env: ["PATH=/bin"] } });
    const operator = new Operator({ master: url });
    const [work, folder] = [newFolder(), newFolder()];
    chmodSync(work, 0o755);
    const flags = ["--containerizer", "cgroups", "--port", String(await freePort())];
    const agent = startAgent(url, work, flags);
    await says(agent, /registered as/);
    await operator.isolation.set({ mode });
    const cli = (...words) => rimrock(words, { env: { RIMROCK_MASTER: url } });
    const output = async (...words) => textOf(await succeed(cli(...words)));
    const common = {
      image: `${registry.host}/public/app:1`,
      cmd: "exec sleep 600",
      cpus: 0.1,
      mem: 32,
      ports: [],
    };
    const quick = { proofSeconds: 0, drainSeconds: 0 };
    const apply = (before, V = "1") => {
      const mount = (path, mode) => ({ shared: "data", path, mode, size: 1 });
      const apps = [
        // It has mounted the volume by the time that it is filled.
        { ...common, id: "reader", user: "nobody", volumes: [mount("/ro", "RO")], rimrock: quick },
        {
          ...common,
          id: "web",
          user: "app",
          env: { V },
          dependencies: ["reader"],
          volumes: [mount("/data"), mount("/again")],
          rimrock: { ...quick, before },
        },
      ];
      writeFileSync(join(folder, "shop.json"), JSON.stringify({ id: "/shop", apps }));
      return cli("apply", "-f", join(folder, "shop.json"), "--wait");
    };
    const MIGRATE =
      "echo ran >>/data/log; until [ -e /again/go ]; do sleep 0.1; done; echo migrated";
    const first = apply(MIGRATE);
    const waiting = {
      what: () => `the step runs: ${textOf(first)}`,
      unless: () => /failed/.test(textOf(first)),
    };
    const volume = await until(async () => (await operator.volumes.list()).volumes[0], waiting);
    const inVolume = (name) => join(work, "volumes/roles/marathon", volume.id, name);
    await until(() => existsSync(inVolume("log")), waiting);
    agent.child.kill("SIGKILL");
    await agent.ended;
    writeFileSync(inVolume("go"), Buffer.alloc(2 << 20));
    // What a crash in the middle of filling leaves behind.
    mkdirSync(join(work, "volumes/filling", volume.id, "late"), { recursive: true });
    startAgent(url, work, flags);
    await succeed(first);
    const look =
      "cd /ro; cat link log; stat -c '%n %u %a' . sub/seed; test twin -ef sub/seed -a -d late -a ! -e gone && ! touch new";
    const expectData = async () => {
      const text = await output("exec", "/shop/reader", "--", "sh", "-c", look);
      expect(text).toContain("seed\nran\n. 1234 751\nsub/seed 1234 644");
      expect(text).toContain("Read-only");
    };
    await expectData();
    if (mode === "trusted") {
      expect(await output("service", "logs", "/shop/web.before")).toContain("migrated");
      const failed = apply("echo no such table; exit 3", "2");
      expect([await failed.ended, textOf(failed)]).toEqual([
        1,
        expect.stringContaining("| no such table"),
      ]);
      const archive = join(folder, "data.tgz");
      await output("service", "delete", "/shop", "-y", "--wait");
      await output("volume", "download", "/shop", archive);
      rmSync(inVolume(""), { recursive: true });
      const again = apply("true");
      await says(again, /shared volume .* is missing/);
      await expect
        .poll(() => cli("volume", "upload", "/shop", archive, "-y").ended, { timeout: 30_000 })
        .toBe(0);
      await succeed(again);
      await expectData();
    }
    await output("service", "delete", "/shop", "-y", "--wait", "--volumes");
  },
  120_000,
);
