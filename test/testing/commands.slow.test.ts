/** `apply` and `cli` of a `TestCluster`. */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { expect, onTestFinished, test } from "vitest";
import { TestCluster } from "../../agent/testing/index.ts";

function newCluster(): TestCluster {
  const cluster = new TestCluster({ agents: 2 });
  onTestFinished(() => cluster.close());
  return cluster;
}

function folderWith(files: Record<string, string>): string {
  const folder = mkdtempSync(join(tmpdir(), "rimrock definitions "));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  for (const [name, text] of Object.entries(files)) writeFileSync(join(folder, name), text);
  return folder;
}

const WEB = "kind: service\nname: web\ncommand: ./web\n";

test("a directory with several documents, a group, a pod, files and a secret", async () => {
  const folder = folderWith({
    "all.yaml": `${WEB}files: [web.conf]\nenv: {KEY: {secret: key}}\n---\nkind: job\nname: j\ncommand: ./j\n`,
    "web.conf": "port 80",
    "shop.json": JSON.stringify({ id: "/shop", apps: [{ id: "cart", cmd: "./cart" }] }),
    "pod.json": JSON.stringify({
      id: "/pod",
      containers: [
        { name: "main", resources: { cpus: 0.1, mem: 32 }, exec: { command: { shell: "./main" } } },
      ],
    }),
  });
  const cluster = newCluster();
  await cluster.cli("secret set key", { input: "hunter2" });
  await cluster.apply(pathToFileURL(folder));
  await cluster.cli("job run j");
  await cluster.until(() => cluster.ran().length === 4);
  const commands = cluster.ran().map(({ command }) => command);
  expect(commands.sort()).toEqual(["./cart", "./j", "./main", "./web"]);
  expect(cluster.ran().find(({ name }) => name === "web")?.environment.KEY).toBe("hunter2");
  expect(JSON.stringify(await cluster.operator.services.definition("web"))).toContain("web.conf");
});

test("errors are those of rimrock apply, and change nothing", async () => {
  const folder = folderWith({
    "syntax.yaml": `${WEB}ports: [http\nmem: 3\n`,
    "field.yaml": `kind: job\nname: j\ncommand: ./j\n---\n${WEB}replicas: 3\n`,
    "run.yaml": "kind: run\ncommand: ./once\n",
  });
  const cluster = newCluster();
  const apply = (name: string) => expect(cluster.apply(join(folder, name))).rejects;
  await apply("syntax.yaml").toThrow(/rimrock: .*syntax\.yaml: .*line \d/);
  await apply("field.yaml").toThrow(/rimrock: .*replicas.*instances/);
  await apply("run.yaml").toThrow("rimrock runs submit");
  await apply("missing.yaml").toThrow("missing.yaml cannot be read (ENOENT)");
  const web = { kind: "service", name: "web", command: "./web" };
  await expect(cluster.apply({ ...web, cpus: 64 })).rejects.toThrow("--anyway");
  await expect(cluster.apply({ ...web, cpus: Number.NaN })).rejects.toThrow("cpus is NaN");
  await expect(cluster.apply([])).rejects.toThrow("contains no definition");
  await expect(cluster.apply(undefined as never)).rejects.toThrow("must be an object");
  expect((await cluster.operator.services.list()).services).toEqual([]);
  expect((await cluster.operator.jobs.list()).jobs).toEqual([]);
});

test("a command line has a shell's quotes, and may start with rimrock", async () => {
  const cluster = newCluster();
  await cluster.cli(
    String.raw`rimrock job create j --cmd 'echo "a  b"'\ "\"$C\d" --schedule "0 6 * * *"`,
  );
  await cluster.cli("job run j");
  const [task] = await cluster.until(() => (cluster.ran().length > 0 ? cluster.ran() : undefined));
  expect(task?.command).toBe(String.raw`echo "a  b" "$C\d`);
  await expect(cluster.cli("job show 'j")).rejects.toThrow("unclosed quote");
});

test("a command that fails rejects with its exit code", async () => {
  const cluster = newCluster();
  cluster.tasks(() => ({ exits: 7, after: "2min" }));
  await cluster.apply({ kind: "job", name: "j", command: "./j", retries: 0 });
  await expect(cluster.cli("job run j --wait")).rejects.toMatchObject({ exitCode: 7 });
  expect(await cluster.cli("status")).toContain("Job j has failed");
  await expect(cluster.cli("job run --nope")).rejects.toMatchObject({ exitCode: 2 });
  for (const line of ["start", "login", "service proxy", ""])
    await expect(cluster.cli(line)).rejects.toThrow("A test can run these commands: apply,");
});

test("commands take their times from the virtual clock", async () => {
  const cluster = newCluster();
  const { clock } = cluster.connection;
  cluster.tasks(() => ({ starts: "1h" }));
  await cluster.apply({ kind: "service", name: "web", command: "./web" });
  const startMs = clock.now();
  await expect(cluster.cli("service wait web --timeout 5m")).rejects.toMatchObject({
    exitCode: 124,
  });
  expect(clock.now() - startMs).toBe(300_000);
  await cluster.cli("maintenance schedule a1 --in 1h --for 1h");
  const start = new Date(clock.now() + 3_600_000).toISOString();
  expect(await cluster.cli("maintenance status --json")).toContain(start);
});

test("the same commands give the same trace, however long their files take to read", async () => {
  const folder = folderWith({ "web.yaml": WEB, "run.yaml": "kind: run\ncommand: ./once\n" });
  const traceOf = async (cluster: TestCluster): Promise<string[]> => {
    await cluster.cli(["apply", "-f", join(folder, "web.yaml"), "--wait"]);
    await cluster.cli(["runs", "submit", join(folder, "run.yaml")]);
    await cluster.advance("1min");
    return cluster.trace();
  };
  const [first, second] = await Promise.all([traceOf(newCluster()), traceOf(newCluster())]);
  expect(first.join("\n")).toContain("./once");
  expect(second).toEqual(first);
});
