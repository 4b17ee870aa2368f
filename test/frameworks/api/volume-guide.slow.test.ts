/** The commands of docs/examples/move-postgresql, on two real agents. */
import { chmodSync, copyFileSync, mkdirSync } from "node:fs";
import { join } from "node:path";
import { afterAll, expect, test } from "vitest";
import { Operator } from "../../../worker/sdk/index.ts";
import {
  endEverything,
  freePort,
  newFolder,
  ROOT,
  startAgent,
  startProcess,
  succeed,
  textOf,
  until,
} from "../../e2e/harness.ts";
import { blocksOf } from "../../e2e/page.ts";
import { createCluster } from "../../e2e/shared-cluster.ts";
import { requirement } from "../../support/require.ts";

const [postgres, root] = [requirement("postgres"), requirement("root")];
const example = join(ROOT, "docs/examples/move-postgresql");

afterAll(endEverything);

test.skipIf(postgres.missing || root.missing)(
  postgres.title("the guide moves PostgreSQL to another agent"),
  async () => {
    const cluster = await createCluster();
    const operator = new Operator({ master: cluster.url });
    const cwd = newFolder();
    chmodSync(cwd, 0o755);
    for (const name of ["node1", "node2"]) {
      mkdirSync(join(cwd, name));
      const port = String(await freePort());
      startAgent(cluster.url, join(cwd, name), ["--hostname", name, "--port", port]);
    }
    await until(async () => (await operator.records.search("agents", {})).count === 2, {
      what: () => "both agents have registered",
    });
    copyFileSync(join(example, "db.yaml"), join(cwd, "db.yaml"));
    const script = blocksOf("docs/examples/move-postgresql/README.md", "sh")
      .join("")
      .replaceAll("rimrock ", `"${process.execPath}" "${ROOT}/agent/bin/rimrock.mjs" `);
    const env = { RIMROCK_MASTER: cluster.url };
    const ran = await succeed(startProcess("sh", ["-exc", script], { cwd, env }));
    expect(textOf(ran)).toMatch(/answer\s+-+\s+42/);
    expect((await operator.volumes.list()).volumes).toMatchObject([
      { service: "/db", hostname: "node2", state: "in-use" },
    ]);
  },
  180_000,
);
