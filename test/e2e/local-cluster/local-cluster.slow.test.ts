import { existsSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { build } from "esbuild";
import { afterEach, expect, onTestFinished, test } from "vitest";
import { TEXT_LOADERS } from "../../../agent/dev/text-loaders.mjs";
import { LocalCluster } from "../../../agent/testing/local-cluster.ts";
import { runsAllCases } from "../../support/repetitions.ts";
import { requirement } from "../../support/require.ts";
import {
  endEverything,
  newFolder,
  ROOT,
  runningProcesses,
  says,
  startProcess,
  succeed,
  until,
} from "../harness.ts";
import { blocksOf } from "../page.ts";

afterEach(endEverything);

const python = requirement("python");

test("a LocalCluster runs real commands, explains a failed wait, and is gone after close", async () => {
  const TMPDIR = newFolder();
  const cluster = await LocalCluster.start({ cpus: 2, env: { TMPDIR, RIMROCK_OPEN: "no" } });
  onTestFinished(() => cluster.close());
  const file = join(newFolder(), "written");
  await cluster.apply({ id: "writer", cmd: `echo real > ${file}; sleep 1000`, cpus: 0.1 });
  const input = JSON.stringify({ id: "huge", cmd: "sleep 1000", cpus: 64 });
  await cluster.cli("apply --file=- --anyway", { input });
  const read = () => existsSync(file) && readFileSync(file, "utf8");
  expect(await cluster.until(read, { within: "1min" })).toBe("real\n");
  expect(await cluster.cli("service list")).toContain("writer");

  const never = () => new Promise(() => {});
  await expect(cluster.until(never, { within: "10ms" })).rejects.toThrow(/within 10 ms.*huge/s);
  await expect(cluster.until(() => JSON.parse("{"))).rejects.toThrow(SyntaxError);
  await expect(cluster.until(read, { within: "soon" })).rejects.toThrow("soon");

  const interrupted = expect(cluster.until(never)).rejects.toThrow("is closed");
  await Promise.all([cluster.close(), cluster[Symbol.asyncDispose](), interrupted]);
  expect([readdirSync(TMPDIR), runningProcesses([TMPDIR])]).toEqual([[], []]);
  await expect(cluster.until(read)).rejects.toThrow("is closed");
});

test("a LocalCluster that cannot start says why, and leaves nothing", async () => {
  const TMPDIR = newFolder();
  const start = (options: object) => LocalCluster.start({ env: { TMPDIR }, ...options });
  await expect(start({ agent: 1 })).rejects.toThrow('"agent"');
  await expect(start({ agents: { a1: "cpus:1" } })).rejects.toThrow('"agents" must be a number');
  await expect(start({ agents: 65 })).rejects.toThrow(/exited with code 2.*--agents.*64/s);
  await expect(start({ within: "1ms" })).rejects.toThrow("was not ready within 1 ms");
  await expect(start({ env: { TMPDIR, RIMROCK_POLICY: "luck" } })).rejects.toThrow(
    /did not start.*RIMROCK_POLICY/s,
  );
  expect([readdirSync(TMPDIR), runningProcesses([TMPDIR])]).toEqual([[], []]);
});

if (runsAllCases)
  test("a LocalCluster that nobody closes ends with its process or its worker thread", async () => {
    const [TMPDIR, cwd] = [newFolder(), newFolder(join(ROOT, "node_modules"))];
    const contents = `import { Worker, isMainThread, parentPort } from "node:worker_threads";
    import { LocalCluster } from "./agent/testing/local-cluster.ts";
    const [ending] = isMainThread ? process.argv.slice(2) : [];
    if (ending !== "exits") setInterval(() => {}, 1_000);
    if (ending === "thread") {
      const worker = new Worker(new URL(import.meta.url));
      worker.on("message", () => worker.terminate().then(() => console.log("ready")));
    } else {
      await LocalCluster.start({ agents: 0 });
      if (parentPort) parentPort.postMessage(""); else console.log("ready");
    }`;
    const options = {
      bundle: true,
      loader: TEXT_LOADERS,
      platform: "node",
      format: "esm",
      write: false,
    } as const;
    const stdin = { contents, resolveDir: ROOT };
    const { outputFiles } = await build({ ...options, stdin, external: ["esbuild", "yaml"] });
    writeFileSync(join(cwd, "user.mjs"), outputFiles[0]?.text ?? "");
    const user = (ending: string) =>
      startProcess(process.execPath, ["user.mjs", ending], { cwd, env: { TMPDIR } });
    const [exits, killed, thread] = [user("exits"), user("killed"), user("thread")];
    await Promise.all([succeed(exits), says(killed, /ready/), says(thread, /ready/)]);
    killed.child.kill("SIGKILL");
    const left = () => [...readdirSync(TMPDIR), ...runningProcesses().map(({ pid }) => pid)];
    await until(() => left().join() === `${thread.pid}`, { what: () => left().join() });
  });

test.skipIf(python.missing)(python.title("the guide's Python program gets a cluster"), async () => {
  const TMPDIR = newFolder();
  const program = blocksOf("docs/guides/testing.md", "python")
    .join("")
    .replace("node_modules/.bin/rimrock", "agent/bin/rimrock.mjs");
  const { out } = await succeed(startProcess("python3", ["-c", program], { env: { TMPDIR } }));
  expect([out, readdirSync(TMPDIR)]).toEqual([["agents: 1"], []]);
});
