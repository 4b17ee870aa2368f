/** `wrk` against an agent's router and against HAProxy on the same machine, in turns. */
import { defined } from "../../../worker/std/assert.ts";
import type { TestBed } from "../../network/bed.ts";
import { deploy, ROUTER_PORT } from "../../network/services.ts";
import { type Measured, median } from "../figure.ts";

const HOST = "web.example.test";
const HAPROXY_PORT = 8081;
const ROUNDS = 4;
const SECONDS = 2;

/** The instances share the cores with the proxy, so they should need as little as possible. */
const BACKEND = `cat >backend.cfg <<END
global
  nbthread 1
  maxconn 500
frontend web
  mode http
  timeout client 60s
  bind :$PORT0
  http-request return status 200 content-type text/plain string ${"x".repeat(1_000)}
END
exec /usr/sbin/haproxy -f backend.cfg`;

interface Round {
  readonly perSecond: number;
  readonly p99Ms: number;
}

export async function throughput(bed: TestBed): Promise<readonly Measured[]> {
  const [node] = bed.nodes;
  await deploy(bed, {
    id: "/web",
    cmd: BACKEND,
    instances: 2,
    cpus: 2,
    mem: 256,
    portDefinitions: [{ name: "http" }],
    constraints: [["hostname", "UNLIKE", node.name]],
    labels: { HAPROXY_0_VHOST: HOST },
    rimrock: { hosts: [HOST] },
  });
  const configuration = await bed.sh(`rimrock service proxy --haproxy --http-port ${HAPROXY_PORT}`);
  node.write("/run/haproxy.cfg", `${configuration}\n`);
  await node.sh("haproxy -D -f /run/haproxy.cfg");
  const router = { name: "the router", port: ROUTER_PORT, rounds: [] as Round[] };
  const haproxy = { name: "HAProxy", port: HAPROXY_PORT, rounds: [] as Round[] };
  const load = (port: number, seconds: number): Promise<Round> =>
    wrk(bed, `http://${node.address}:${port}/`, seconds);
  // Node compiles the router's code while it runs.
  for (const { port } of [router, haproxy]) await load(port, 2);
  for (let round = 0; round < ROUNDS; round++)
    for (const { port, rounds } of round % 2 === 0 ? [router, haproxy] : [haproxy, router])
      rounds.push(await load(port, SECONDS));
  return [router, haproxy].map(({ name, rounds }) => ({
    figure: {
      name: `responses of 1 kB through ${name}, on 64 connections`,
      unit: "requests/s",
      budget: undefined,
    },
    samples: rounds.map(({ perSecond }) => perSecond),
    facts: { p99Ms: median(rounds.map(({ p99Ms }) => p99Ms)) },
  }));
}

/** Throws if a request failed, because errors are cheaper than responses. */
async function wrk(bed: TestBed, url: string, seconds: number): Promise<Round> {
  const flags = `--threads 1 --connections 64 --duration ${seconds} --timeout 10 --latency`;
  const report = await bed.sh(`wrk ${flags} --header 'Host: ${HOST}' ${url}`);
  if (/Socket errors|Non-2xx/.test(report)) throw new Error(`requests failed:\n${report}`);
  const [, perSecond] = defined(/Requests\/sec: +(\S+)/.exec(report) ?? undefined, report);
  const [, p99, unit] = defined(/99% +([\d.]+)(us|ms|s)/.exec(report) ?? undefined, report);
  const unitMs = unit === "us" ? 0.001 : unit === "ms" ? 1 : 1_000;
  return { perSecond: Number(perSecond), p99Ms: Number(p99) * unitMs };
}
