/** Counts the requests that fail through an agent's router while the cluster changes. */
import { setTimeout as sleep } from "node:timers/promises";
import { Load } from "../../frameworks/reach/balanced.ts";
import { ask } from "../../frameworks/reach/clients.ts";
import type { TestBed } from "../../network/bed.ts";
import { deploy, nodeService, ROUTER_PORT } from "../../network/services.ts";
import type { Measured } from "../figure.ts";

const REQUESTS = 10_000;
const CLIENTS = 16;
const HOST = "web.example.test";
const BODY = "0123456789".repeat(100);
const OUTAGE_MS = 20_000;
/** An instance's last moments, and an agent's first endpoints, come just after an event. */
const AFTERMATH_MS = 1_000;

/** It takes 20 ms for a request, and dies at once on SIGTERM, with requests in flight. */
const SERVER = `
require("http").createServer(async (request, response) => {
  const body = await require("stream/consumers").text(request).catch(() => {});
  if (body !== (request.method === "POST" ? "${BODY}" : "")) response.statusCode = 400;
  setTimeout(() => response.end(request.method), 20);
}).listen(process.env.PORT0);`;

export async function lostRequests(bed: TestBed): Promise<readonly Measured[]> {
  let version = 0;
  const update = (): Promise<void> => {
    const env = { VERSION: String(version++) };
    const settings = { env, instances: 3, rimrock: { hosts: [HOST] } };
    return deploy(bed, nodeService("/web", SERVER, settings));
  };
  await update();
  const port = await bed.control.expose(ROUTER_PORT, bed.nodes[0].address);
  const isServed = async () => (await ask(port, { headers: { host: HOST } })) === "200 GET";
  await bed.eventually("the router serves /web", isServed);
  return [
    await during("rolling updates", port, update),
    await during("drains", port, () => drain(bed)),
    await during("a control plane outage", port, () => outage(bed)),
  ];
}

/** Repeats the event under load until enough requests were sent, and always finishes it. */
async function during(name: string, port: number, event: () => Promise<void>): Promise<Measured> {
  const load = new Load(port, CLIENTS, (turn) => ({
    headers: { host: HOST },
    signal: AbortSignal.timeout(10_000),
    ...(turn % 2 === 0 ? { method: "GET" } : { method: "POST", body: BODY }),
  }));
  const startMs = performance.now();
  let events = 0;
  try {
    for (; load.total < REQUESTS; events++) await event();
    await sleep(AFTERMATH_MS);
  } finally {
    await load.stop();
  }
  const seconds = (performance.now() - startMs) / 1_000;
  return {
    figure: {
      name: `requests lost in 10,000 or more through the router during ${name}`,
      unit: "requests",
      budget: { atMost: 0 },
    },
    samples: [load.countLost()],
    facts: { requests: load.total, events, seconds, slowestMs: load.slowestMs },
  };
}

/** Drains the machine with the most instances, which may be the router's. */
async function drain(bed: TestBed): Promise<void> {
  const [service] = await bed.operator.services.endpoints({ id: ["/web"] });
  const hosts = service?.instances.map(({ hostname }) => hostname) ?? [];
  const countOn = (host: string): number => hosts.filter((it) => it === host).length;
  const [host] = hosts.toSorted((a, b) => countOn(b) - countOn(a));
  await bed.sh(`rimrock agent drain --timeout 2m ${host}; rimrock agent reactivate ${host}`);
}

/** Lasts until all agents are connected again. */
async function outage(bed: TestBed): Promise<void> {
  await bed.stopControlPlane();
  await sleep(OUTAGE_MS);
  const seen = bed.nodes.map((node) => [node, bed.agentOf(node).err.length] as const);
  await bed.startControlPlane();
  await bed.eventually("the agents have connected again", async () =>
    seen.every(([node, lines]) =>
      /reachable again|registered as/.test(bed.agentOf(node).err.slice(lines).join()),
    ),
  );
}
