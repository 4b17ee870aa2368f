/** Every service, job and run file of docs/examples works on a `TestCluster`. */
import { readdirSync, readFileSync } from "node:fs";
import { expect, onTestFinished, test } from "vitest";
import { TestCluster } from "../../agent/testing/index.ts";

const EXAMPLES = new URL("../../docs/examples/", import.meta.url);
const read = (path: string): string => readFileSync(new URL(path, EXAMPLES), "utf8");
const paths = readdirSync(EXAMPLES, { recursive: true, encoding: "utf8" }).filter(
  (path) => path.endsWith(".yaml") && /^kind: (service|job|run)$/m.test(read(path)),
);

test("the examples are found", () => {
  expect(paths.length).toBeGreaterThan(25);
});

test.for(paths)("%s", async (path) => {
  const agents = ["a1", "a2", "a3", "a4", "node1"].map((name) => [name, { wireGuard: true }]);
  const cluster = new TestCluster({ agents: Object.fromEntries(agents) });
  onTestFinished(() => cluster.close());
  const [text, file] = [read(path), new URL(path, EXAMPLES)];
  for (const [, name] of text.matchAll(/(?:secret|RESTIC_PASSWORD|AWS_\w+): ([\w-]+)/g))
    await cluster.cli(`secret set ${name}`, { input: "example" });
  if (path === "tutorial/web.yaml")
    await cluster.cli(["apply", "-f", new URL("db.yaml", file), "--wait"]);

  if (text.includes("kind: service")) await cluster.cli(["apply", "-f", file, "--wait"]);
  else {
    cluster.tasks(() => ({ exits: 0, after: "1min" }));
    const name = /^name: (\S+)/m.exec(text)?.[1];
    const isRun = text.includes("kind: run");
    await cluster.cli(isRun ? ["runs", "submit", file] : ["apply", "-f", file]);
    await cluster.cli(isRun ? `runs wait ${name}` : `job run ${name} --wait`);
  }
  expect(cluster.ran()).not.toEqual([]);
  const { services } = await cluster.operator.services.list();
  for (const { id, counts } of services) expect(counts.ready, id).toBe(counts.wanted);
});
