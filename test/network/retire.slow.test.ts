/** Retires the machine that has both the database and the only Caddy, while a client writes. */
import { setTimeout as sleep } from "node:timers/promises";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { says } from "../e2e/harness.ts";
import { requirement } from "../support/require.ts";
import { TestBed } from "./bed.ts";
import { ACME_FLAGS, askSecurely, startPebble } from "./pebble.ts";
import { deploy, nodeService } from "./services.ts";

const HOST = "db.example.test";
/** Each request adds a row. The ballast makes a copy last long enough to interrupt it. */
const DATABASE = `if (!fs.existsSync("data/ballast")) fs.writeFileSync("data/ballast", require("crypto").randomBytes(2e7));
http.createServer(({ url }, response) => {
  if (url === "/health") return response.end();
  const id = require("crypto").randomUUID();
  fs.appendFileSync("data/rows", id + "\\n");
  response.end(id);
}).listen(process.env.PORT0)`;

const needs = (["test-bed", "proxies", "pebble", "openssl"] as const).map(requirement);
const title = needs.reduce((text, need) => need.title(text), "retiring a machine");

describe.skipIf(needs.some(({ missing }) => missing))(title, { timeout: 400_000 }, () => {
  const bed = new TestBed({ agentFlags: () => ["--router", "127.0.0.1:8080"] });
  const [node1, node2] = bed.nodes;
  const acknowledged: { id: string; atMs: number }[] = [];
  let pebble: Awaited<ReturnType<typeof startPebble>>;
  let writer: Promise<void>;
  let isWriting = true;
  const ports: number[] = [];
  const addRecord = async ({ address }: typeof node1) =>
    ports.push(await bed.control.expose(443, address));

  /** Like a browser, which tries each DNS record. */
  async function keepWriting() {
    for (; isWriting; await sleep(100))
      for (const port of ports) {
        const { answer } = await askSecurely(port, HOST, {
          ca: pebble.ca,
          signal: AbortSignal.timeout(20_000),
        });
        if (!answer.startsWith("200 ")) continue;
        acknowledged.push({ id: answer.slice(4), atMs: Date.now() });
        break;
      }
  }
  async function expectAllRowsOn(hostname: string) {
    const before = acknowledged.length;
    await bed.eventually("writes succeed", async () => acknowledged.length > before);
    const ids = acknowledged.map(({ id }) => id);
    const rows = await bed.sh("rimrock exec /db -- cat data/rows");
    expect(ids.filter((id) => !rows.includes(id))).toEqual([]);
    expect((await bed.operator.services.get("/db")).instances).toMatchObject([{ hostname }]);
  }
  async function interrupt(step: string, signal: NodeJS.Signals) {
    const preload = `NODE_OPTIONS=--require "${import.meta.dirname}/signal-after.cjs"`;
    const retire = ["rimrock", "agent", "retire", "node1", "--to", "node2"];
    const command = bed.start(
      "env",
      preload,
      `SIGNAL=${signal}`,
      `SIGNAL_AFTER=${step}`,
      ...retire,
    );
    await says(command, new RegExp(step));
    expect(await command.ended).not.toBe(0);
  }

  beforeAll(async () => {
    await bed.open();
    pebble = await startPebble(bed, node1, {});
    await bed.sh("rimrock agent deactivate node2 node3");
    const volumes = [{ containerPath: "data", mode: "RW", persistent: { size: 100 } }];
    const fields = {
      container: { type: "MESOS", volumes },
      portDefinitions: [{ name: "http" }],
      healthChecks: [{ path: "/health", intervalSeconds: 1 }],
      rimrock: { hosts: [HOST] },
    };
    await deploy(bed, nodeService("/db", DATABASE, fields));
    await bed.sh(`rimrock agent reactivate node2 node3
      rimrock ingress enable ${ACME_FLAGS} --agent node1 --timeout 2m`);
    await addRecord(node1);
    writer = keepWriting();
    await expectAllRowsOn("node1");
  }, 400_000);
  afterAll(async () => {
    isWriting = false;
    await writer;
    await bed.close();
  });

  test("an interrupted move leaves the database where it was", async () => {
    expect(await bed.sh("rimrock agent retire node1 --to node2 --plan")).toMatch(
      /Start Caddy on node2.*Move the volume.*DNS records must point to node2.*Remove/s,
    );
    expect(await bed.sh("rimrock ingress status")).toMatch(/runs:? +caddy\n/);
    await interrupt("Copying", "SIGINT");
    await expectAllRowsOn("node1");
  });

  test("repeating it after a crash loses no row and no certificate", async () => {
    // Only now does node2 have the certificate. An earlier request would make it order another.
    expect(pebble.issued()).toBe(1);
    await addRecord(node2);
    const from = acknowledged.length - 1;
    await interrupt("Attached the new volumes", "SIGKILL");
    await interrupt("Caddy now runs", "SIGKILL");
    for (const _ of ["finishes", "has nothing to do"])
      expect(await bed.sh("rimrock agent retire node1")).toContain("is retired");
    await expectAllRowsOn("node2");
    expect(await bed.sh("rimrock agent list")).not.toContain("node1");
    expect(await bed.sh("rimrock status")).toContain("Nothing needs attention");
    expect(pebble.issued()).toBe(1);
    const gaps = acknowledged.slice(1).map(({ atMs }, at) => atMs - acknowledged[at].atMs);
    const long = (some: number[]) => some.filter((ms) => ms > 1_000).join(", ");
    console.log(
      `${acknowledged.length} rows; pauses in ms: ${long(gaps.slice(0, from))} (interrupted), ${long(gaps.slice(from))} (completed)`,
    );
  });

  test("the move that a drain advises keeps every row", async () => {
    await bed.sh("rimrock ingress enable --agent node2 --agent node3 --timeout 2m");
    const said = await bed.sh("rimrock agent drain node2 --wait 2>&1");
    const ids = acknowledged.map(({ id }) => id);
    await bed.sh(/"(rimrock volume move .*?)"/.exec(said)[1]);
    const rows = await bed.sh("rimrock exec /db -- cat data/rows");
    expect(ids.filter((id) => !rows.includes(id))).toEqual([]);
  });
});
