/** A cluster with authentication: framework → 100 ms of delay → TLS and faults → master. */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { delayingProxy } from "../../bench/delaying-proxy.ts";
import {
  atEnd,
  newFolder,
  rimrock,
  startAgent,
  startCluster,
  startProcess,
  succeed,
} from "../../e2e/harness.ts";
import { makeAuthority } from "../../support/authority.ts";
import { startFaultyProxy } from "../java/faulty-proxy.ts";

export type DistantCluster = Awaited<ReturnType<typeof startDistantCluster>>;

/** Its one agent has room for `tasksAtOnce` tasks. `endEverything` stops it. */
export async function startDistantCluster(tasksAtOnce: number) {
  const folder = newFolder();
  const credentials = join(folder, "credentials");
  writeFileSync(credentials, "unused password\n");
  const cluster = await startCluster({ agents: 0, args: ["--credentials", credentials] });
  const admin = readFileSync(join(cluster.dataDir, "admin-token"), "utf8").trim();
  const createToken = async (...args: string[]): Promise<string> => {
    const env = { RIMROCK_MASTER: cluster.url, RIMROCK_TOKEN: admin };
    return (await succeed(rimrock(["token", "create", "--kind", ...args], { env }))).out.join("");
  };
  const token = await createToken("framework", "--principal", "contract");
  const resources = ["--resources", `cpus:${tasksAtOnce / 100};mem:${tasksAtOnce * 8}`];
  startAgent(cluster.url, newFolder(), [...resources, "--join", await createToken("join")]);

  const { caFile, key, cert } = makeAuthority(folder, "localhost");
  const proxy = await startFaultyProxy(cluster.url, { key, cert });
  const delay = await delayingProxy(`https://${proxy.address}`);
  delay.roundTripMs = 100;
  atEnd(async () => delay.close());
  const url = `https://localhost:${new URL(delay.url).port}`;

  /** Starts one of programs.ts. `ran` returns the numbers that its tasks have written, sorted. */
  const launch = ([program, ...args]: readonly string[], count: number, settings = {}) => {
    const file = join(newFolder(), "numbers");
    writeFileSync(file, "");
    const access = { RIMROCK_TOKEN: token, RIMROCK_CA: caFile, ...settings };
    // The TypeScript SDK leaves the choice of CAs to its runtime.
    const env = { ...access, NODE_EXTRA_CA_CERTS: access.RIMROCK_CA };
    const started = startProcess(program, [...args, url, String(count), file], { env });
    return { ...started, ran: () => numbersIn(readFileSync(file, "utf8")) };
  };
  const ask = async (path: string, init: RequestInit = {}): Promise<string> => {
    const headers = { Authorization: `Bearer ${admin}` };
    return (await fetch(cluster.url + path, { ...init, headers })).text();
  };
  return { cluster, proxy, launch, ask };
}

export function numbersIn(text: string): number[] {
  return (text.match(/\d+/g) ?? []).map(Number).sort((a, b) => a - b);
}
