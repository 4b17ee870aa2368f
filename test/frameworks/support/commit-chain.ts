/**
 * Counts the commits that follow one another between a request and its launch. Every commit takes
 * the same virtual time and nothing else takes any, so the elapsed time gives the longest chain.
 */
import type { BuiltInName } from "../../../worker/api/built-ins.ts";
import { assert } from "../../../worker/std/assert.ts";
import { faultyStore } from "../../control-plane/checked-store.ts";
import { startCluster } from "./cluster.ts";

/** What it takes from the checkout that it measures. */
export const ownSources = { startCluster, faultyStore };

export interface Launching {
  readonly builtIn: BuiltInName;
  /** Posted first, if the request needs it. */
  readonly setUp?: readonly [path: string, body: object];
  request(name: string): readonly [path: string, body: object];
}

const COMMIT_MS = 100;
/** Long enough for the framework to become inactive, and for all alarms to have fired. */
const IDLE_MS = 300_000;

export const LAUNCHINGS = {
  "POST /runs": { builtIn: "runs", request: (name) => ["/runs", { name, command: "true" }] },
  "starting a job": {
    builtIn: "jobs",
    setUp: ["/jobs", { name: "job", cmd: "true" }],
    request: () => ["/jobs/run?name=job", {}],
  },
  "creating a service": {
    builtIn: "services",
    request: (id) => ["/v2/apps", { id, cmd: "sleep 1000", cpus: 0.1, mem: 32 }],
  },
} as const satisfies Record<string, Launching>;

export async function commitChain(launching: Launching, sources = ownSources) {
  const { builtIn, setUp, request } = launching;
  let commitMs = 0;
  let hasCommitted = false;
  const syncMs = (): number => {
    hasCommitted = true;
    return commitMs;
  };
  const disk = { syncMs, failsWrite: () => false, survivors: (pending: number) => pending };
  const openStore = sources.faultyStore({ ...disk, onDurable: () => {} });
  const cluster = await sources.startCluster({ textFaults: disk, openStore });
  const { plane } = cluster;
  const post = async ([path, body]: readonly [string, object]): Promise<void> => {
    const { status, text } = await cluster.request("POST", path, body);
    assert(status < 300, `POST ${path} succeeds: ${text}`);
  };
  // The first launch also subscribes.
  if (setUp) await post(setUp);
  await post(request("first"));
  await cluster.advance(1_000);
  if (builtIn !== "services") for (const task of cluster.tasks()) task.end("TASK_FINISHED");
  await cluster.advance(IDLE_MS);
  assert(plane.framework(builtIn).sleep(), "an idle framework sleeps");

  // The output gate: a call leaves once the framework's earlier writes are durable.
  cluster.network = (call) => plane.texts(builtIn).sync().then(call);
  const alarmsSet = (): number =>
    plane.master.billed.alarmsSet + plane.framework(builtIn).billed.alarmsSet;
  const before = { ms: cluster.nowMs(), alarms: alarmsSet() };
  let chain: { readonly commits: number; readonly alarmsSet: number } | undefined;
  cluster.onLaunch = () => {
    const commits = (cluster.nowMs() - before.ms) / COMMIT_MS;
    chain ??= { commits, alarmsSet: alarmsSet() - before.alarms };
  };
  commitMs = COMMIT_MS;
  hasCommitted = false;
  const posted = post(request("second"));
  // The edge checks the token in real time, which must not count.
  while (!hasCommitted) await Promise.race([posted, new Promise(setImmediate)]);
  await cluster.advance(50 * COMMIT_MS);
  await posted;
  assert(chain !== undefined, "the task is launched");
  return chain;
}
