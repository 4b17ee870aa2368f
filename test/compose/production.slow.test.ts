/** The shop on three machines, with HTTPS on node1, and its database behind NAT on node3. */
import { execFileSync } from "node:child_process";
import { copyFileSync } from "node:fs";
import { Agent } from "node:https";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { says } from "../e2e/harness.ts";
import { pidOnHost, TestBed } from "../network/bed.ts";
import { ACME_FLAGS, askSecurely, startPebble } from "../network/pebble.ts";
import { requirement } from "../support/require.ts";
import { PATH } from "../workloads/machine.ts";
import { setUpLaptop, setVersion } from "./laptop.ts";

const HOSTS = ["shop.example.test", "api.example.test"];
const KEY = "only-for-tests";
const REQUESTS = 10_000;

const needs = ["test-bed", "compose", "django-app", "wireguard", "pebble", "minio", "restic"].map(
  requirement,
);
const title = needs.reduce((text, need) => need.title(text), "an app in production");

describe.skipIf(needs.some(({ missing }) => missing))(title, { timeout: 600_000 }, () => {
  const bed = new TestBed({
    agentFlags: () => ["--router", "127.0.0.1:8080", "--keep-secrets"],
    behindNat: ["node3"],
    reboots: true,
  });
  const [front, middle, hidden] = bed.nodes;
  let [port, ca] = [0, ""];
  const get = async (host = HOSTS[0], options = {}) =>
    (await askSecurely(port, host, { ca, signal: AbortSignal.timeout(20_000), ...options })).answer;
  const serves = (text) => bed.eventually(text, async () => (await get()) === `200 hello ${text}`);
  const apply = (variables = "") =>
    bed.sh(
      `cd /srv/shop; ${variables} rimrock apply -f compose.yaml -f production.yaml --timeout 4m`,
    );
  const machinesOf = async (id) =>
    (await bed.operator.services.get(id)).instances.map(({ hostname }) => hostname).sort();

  beforeAll(async () => {
    await bed.open();
    await setUpLaptop(bed);
    ({ ca } = await startPebble(bed, front, {}));
    port = await bed.control.expose(443, front.address);
    copyFileSync(String(execFileSync("which", ["minio"])).trim(), bed.control.pathOf("/run/minio"));
    const login = { MINIO_ROOT_USER: KEY, MINIO_ROOT_PASSWORD: KEY, HOME: "/srv" };
    bed.control.start(["/run/minio", "server", "/srv/minio"], { ...login, MINIO_UPDATE: "off" });
    await bed.sh(`printf ${KEY} | rimrock secret set key
      rimrock ingress enable ${ACME_FLAGS} --agent node1 --timeout 2m`);
    await apply("DB_MACHINES=node3");
    await bed.sh("rimrock exec /shop/proxy -- wget -qO- --post-data=confidential web:8000/add");
    await serves("v1: confidential");
  }, 600_000);
  afterAll(() => bed.close());

  test("the links between the machines carry no plain text", async () => {
    expect([await machinesOf("/shop/web"), await machinesOf("/shop/db")]).toEqual([
      ["node1", "node2"],
      ["node3"],
    ]);
    const argv = ["tcpdump", "--immediate-mode", "-lnAi", "eth0", "not port 5050"];
    const capture = middle.start(argv, { PATH });
    await says(capture, /listening on/);
    for (let turn = 0; turn < 20; turn++)
      expect(await get(HOSTS[turn % 2])).toContain("confidential");
    // Shows that the capture has caught up, and that it would reveal plain text.
    await middle.sh(`curl -s ${front.address}/in-the-open`);
    await says(capture, /in-the-open/);
    process.kill(pidOnHost(capture));
    expect(capture.out.join()).toContain("UDP");
    expect(capture.out.join()).not.toMatch(/confidential|example\.test|notes_note|gunicorn/);
  });

  test("an update and a drain lose none of 10,000 HTTPS requests", async () => {
    const lost = [];
    let [sent, isChanging] = [0, true];
    const client = async (host) => {
      const agent = new Agent({ keepAlive: true });
      for (; isChanging || sent < REQUESTS; sent++) {
        // No proxy repeats a POST.
        const answer = await get(host, { agent, method: "POST" });
        if (!answer.startsWith("200")) lost.push(`${host}: ${answer}`);
      }
      agent.destroy();
    };
    const clients = [...HOSTS, ...HOSTS].map(client);
    try {
      await setVersion(bed, 2);
      await apply();
      expect(await machinesOf("/shop/web")).toContain("node2");
      await bed.sh("rimrock agent drain node2 --timeout 3m; rimrock agent reactivate node2");
    } finally {
      isChanging = false;
      await Promise.all(clients);
    }
    expect([lost, await get()]).toEqual([[], "200 hello v2: confidential"]);
  });

  test("it comes back from a power cut without the control plane", async () => {
    await bed.stopControlPlane();
    for (const node of [front, hidden]) node.powerOff();
    for (const node of [front, hidden]) await bed.powerOn(node);
    await serves("v2: confidential");
    await bed.startControlPlane();
    for (const node of [front, hidden]) await bed.untilConnected(node);
  });

  test("one command restores the database after its machine is destroyed", async () => {
    await bed.sh("rimrock volume backup /shop/db");
    hidden.powerOff();
    await bed.sh("rimrock volume restore /shop/db --agent node2");
    await serves("v2: confidential");
  });

  test("a tenant's project runs under strict isolation, within its quota", async () => {
    const service = "build: ../probe, volumes: [data:/app], ports: ['8001:80'], user: nobody";
    const file = `x-rimrock: {role: team}\nservices: {web: {${service}}}\nvolumes: {data: }`;
    bed.control.write("/srv/blog/compose.yaml", file);
    await bed.sh("rimrock isolation set strict; rimrock quota set team --limit cpus=0.01");
    const token = await bed.sh(
      "rimrock token create --kind framework --principal team --role team",
    );
    const applyAsTenant = () =>
      bed.sh(`RIMROCK_TOKEN=${token} rimrock apply -f /srv/blog --timeout 2m`);
    await expect(applyAsTenant()).rejects.toThrow(/quota/);
    await bed.sh("rimrock quota set team --limit cpus=1");
    await applyAsTenant();
    expect(await bed.sh(`curl -s ${front.address}:8001`)).toContain("built");
  });
});
