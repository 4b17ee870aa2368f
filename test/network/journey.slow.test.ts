/**
 * A web app and its PostgreSQL on different machines with default agents, reached by programs that
 * know nothing of Rimrock: psql, dig, Chromium and a WebSocket client.
 */
import { once } from "node:events";
import { cpSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { WebSocket } from "ws";
import { ROOT } from "../e2e/harness.ts";
import { ask } from "../frameworks/reach/clients.ts";
import { postgresPrograms, requirement } from "../support/require.ts";
import { launchBrowser } from "../ui/browser.ts";
import { OUTSIDE, TestBed } from "./bed.ts";
import {
  bridged,
  deploy,
  nodeService,
  on,
  portForward,
  ROUTER_PORT,
  routerFlags,
} from "./services.ts";

const DB_PORT = 31_432;
/** Chromium resolves names under `localhost` by itself. */
const HOST = "shop.localhost";
const WS = "/usr/local/lib/ws";
const timeout = 300_000;

const DATABASE = `
initdb --pgdata data --auth trust --no-locale --no-sync
echo 'host all all all trust' >>data/pg_hba.conf
exec postgres -D data -h '*' -p $PORT0 -k '' -F`;

/** Each request and each message starts a new psql, which looks the database up by its name. */
const APP = `
const run = util.promisify(child_process.execFile);
const sql = (text) => run("psql", ["-h", "db", "-p", "${DB_PORT}", "-U", "postgres", "-qAtc", text])
  .then(({ stdout }) => stdout.trim(), String);
const page = (notes) => \`<h1>\${notes}</h1><output></output><script>
  const socket = new WebSocket("ws://" + location.host);
  socket.onopen = () => socket.send("chromium");
  socket.onmessage = ({ data }) => (document.querySelector("output").textContent = data);
</script>\`;
const server = http.createServer(async ({ url }, response) => {
  if (url === "/health") return response.end();
  const notes = await sql("SELECT string_agg(text, ' ') FROM notes");
  response.setHeader("Content-Type", "text/html").end(url === "/" ? page(notes) : notes);
}).listen(80);
new (require("${WS}").WebSocketServer)({ server }).on("connection", (socket) =>
  socket.on("message", async (note) =>
    socket.send(await sql(\`INSERT INTO notes VALUES ('\${note}') RETURNING 'saved ' || text\`))));`;

const needs = (["test-bed", "cni", "postgres", "dig", "chromium"] as const).map(requirement);
const title = needs.reduce((text, need) => need.title(text), "an app and its database");

describe.skipIf(needs.some(({ missing }) => missing))(title, { timeout }, () => {
  const bed = new TestBed({ agentFlags: routerFlags });
  const [dbNode, appNode, routerNode] = bed.nodes;
  /** Leads to the router of the machine that runs neither. */
  let port = 0;
  const notes = (): Promise<string> => ask(port, { path: "/notes", headers: { host: HOST } });
  const inApp = (command: string): Promise<string> =>
    bed.sh(`rimrock exec /shop/app -- ${command}`);

  async function save(note: string): Promise<string> {
    const socket = new WebSocket(`ws://127.0.0.1:${port}`, { headers: { host: HOST } });
    await once(socket, "open");
    socket.send(note);
    const [reply] = await once(socket, "message");
    socket.close();
    return String(reply);
  }

  beforeAll(async () => {
    await bed.open();
    cpSync(join(ROOT, "node_modules/ws"), appNode.pathOf(WS), { recursive: true });
    await Promise.all([
      deploy(bed, {
        id: "/shop/db",
        cmd: `PATH=${postgresPrograms()}:$PATH; set -e${DATABASE}`,
        user: "postgres",
        cpus: 1,
        mem: 512,
        portDefinitions: [{ name: "sql", port: DB_PORT }],
        requirePorts: true,
        healthChecks: [{ protocol: "TCP", intervalSeconds: 1 }],
        ...on(dbNode),
      }),
      deploy(
        bed,
        nodeService("/shop/app", APP, {
          healthChecks: [{ path: "/health", intervalSeconds: 1 }],
          rimrock: { hosts: [HOST] },
          ...bridged(80),
          ...on(appNode),
        }),
      ),
    ]);
    port = await bed.control.expose(ROUTER_PORT, routerNode.address);
  }, timeout);
  afterAll(() => bed.close(), timeout);

  test("psql on the user's machine fills the database through port-forward", async () => {
    await portForward(bed, "/shop/db", { local: 5432, remote: "sql" });
    const statements = "CREATE TABLE notes (text text); INSERT INTO notes VALUES ('psql')";
    const psql = `psql -h 127.0.0.1 -U postgres -c "${statements}"`;
    expect(await bed.sh(psql)).toContain("INSERT 0 1");
  });

  test("the app has an address of its own, and finds the database by its short name", async () => {
    const address = (await inApp("hostname -I")).trim();
    expect(address).toMatch(/^[\d.]+$/);
    expect(address).not.toBe(appNode.address);
    await expect.poll(notes, { timeout: 60_000 }).toBe("200 psql");
  });

  test("dig in the app resolves services, the control plane and outside names", async () => {
    const names = `+search db db-shop.marathon.mesos leader.mesos ${OUTSIDE.name}`;
    const addresses = [dbNode, dbNode, bed.control, OUTSIDE].map(({ address }) => address);
    expect((await inApp(`dig +short ${names}`)).split("\n")).toEqual(addresses);
    expect(await inApp("dig +short _sql._db-shop._tcp.marathon.mesos SRV")).toContain(
      ` ${DB_PORT} `,
    );
    for (const node of bed.nodes)
      expect(await node.sh("cat /etc/resolv.conf")).toBe(`nameserver ${bed.control.address}`);
  });

  test("a WebSocket client and Chromium use the app through the router", async () => {
    expect(await save("ws")).toBe("saved ws");
    const browser = await launchBrowser();
    try {
      const page = await browser.newPage();
      page.setDefaultTimeout(120_000);
      await page.goto(`http://${HOST}:${port}/`);
      expect(await page.textContent("h1")).toBe("psql ws");
      expect(await page.textContent("output:not(:empty)")).toBe("saved chromium");
    } finally {
      await browser.close();
    }
  });

  test("the database, which names no host, is not public", async () => {
    for (const host of ["db.localhost", "db-shop.localhost", "db-shop.marathon.mesos"])
      expect(await ask(port, { headers: { host } })).toMatch(/^404 /);
  });

  test("the name and the URL work while the control plane is down", async () => {
    await bed.stopControlPlane();
    await bed.eventually("every agent has noticed", async () =>
      bed.nodes.every((node) => /cannot connect to/.test(bed.agentOf(node).err.join())),
    );
    expect(await save("outage")).toBe("saved outage");
    expect(await notes()).toBe("200 psql ws chromium outage");
  });
});
