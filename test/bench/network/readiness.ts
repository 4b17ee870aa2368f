/**
 * From the moment at which a new service's only instance answers its first readiness check, until a
 * task on another machine can use its name, and its URL through the router of a third machine.
 */
import { assert, defined } from "../../../worker/std/assert.ts";
import { finished } from "../../frameworks/reach/balanced.ts";
import type { TestBed } from "../../network/bed.ts";
import { deploy, nodeService, on, ROUTER_PORT } from "../../network/services.ts";
import type { Measured } from "../figure.ts";

const SAMPLES = 21;
/** The machines share this clock. */
const NOW_MS = "Number(process.hrtime.bigint()) / 1e6";

/** Every response says when it answered the first check. */
const INSTANCE = `
let readyMs;
require("http").createServer(({ url }, response) => {
  if (url === "/ready") readyMs ??= ${NOW_MS};
  response.end(String(readyMs));
}).listen(process.env.PORT0);`;

/** GET /NAME tries the service's name and URL every 5 ms, and says when each first worked. */
const OBSERVER = `
const http = require("http");
async function first(attempt) {
  for (;;) {
    const value = await attempt().catch(() => {});
    if (value !== undefined) return { value, atMs: ${NOW_MS} };
    await require("timers/promises").setTimeout(5);
  }
}
const resolve = async (name) => (await require("dns/promises").lookup(name)).address;
const visit = (host) => new Promise((resolve, reject) => {
  http.get(process.env.ROUTER, { headers: { host } }, (response) => {
    const body = require("stream/consumers").text(response);
    body.then((text) => resolve(response.statusCode === 200 ? text : undefined), reject);
  }).on("error", reject);
});
http.createServer(async (request, response) => {
  const label = request.url.slice(1);
  const name = first(() => resolve(label + ".marathon.mesos"));
  const url = first(() => visit(label + ".example.test"));
  response.end(JSON.stringify({ name: await name, url: await url }));
}).listen(process.env.PORT0);`;

type Observed = Record<"name" | "url", { readonly value: string; readonly atMs: number }>;

export async function readiness(bed: TestBed): Promise<readonly Measured[]> {
  const [home, neighbor, router] = bed.nodes;
  const { services } = bed.operator;
  const env = { ROUTER: `http://${router.address}:${ROUTER_PORT}/` };
  await deploy(bed, nodeService("/observer", OBSERVER, { ...on(neighbor), env }));
  const [observer] = await services.endpoints({ id: ["/observer"] });
  const address = defined(observer?.instances[0]?.addresses[0] ?? undefined, "it has an endpoint");
  const port = await bed.control.expose(address.port, address.ip);
  const delaysMs = { name: [] as number[], url: [] as number[] };
  for (let sample = 0; sample < SAMPLES; sample++) {
    const label = `new${sample}`;
    const service = nodeService(`/${label}`, INSTANCE, {
      ...on(home),
      readinessChecks: [{ portName: "http", path: "/ready", intervalSeconds: 1 }],
      rimrock: { hosts: [`${label}.example.test`], drainSeconds: 0 },
    });
    const [response] = await Promise.all([
      fetch(`http://127.0.0.1:${port}/${label}`, { signal: AbortSignal.timeout(120_000) }),
      deploy(bed, service),
    ]);
    const { name, url } = (await response.json()) as Observed;
    const readyMs = Number(url.value);
    assert(name.value === home.address, "the name leads to the instance's machine");
    assert(name.atMs > readyMs, "neither name nor URL works before the instance is ready");
    delaysMs.name.push(name.atMs - readyMs);
    delaysMs.url.push(url.atMs - readyMs);
    await finished(services, await services.delete(service.id));
  }
  const measured = (until: string, samples: readonly number[]): Measured => ({
    figure: {
      name: `from an instance's first passed readiness check until ${until}`,
      unit: "ms",
    },
    samples,
  });
  return [
    measured("its name resolves in a task on another machine", delaysMs.name),
    measured("its URL works through another machine's router", delaysMs.url),
  ];
}
