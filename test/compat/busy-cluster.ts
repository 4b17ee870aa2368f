/**
 * A cluster with one real agent, killed in the middle of every kind of work. Its folder has
 * `control-plane/`, `agent/`, last responses in `answers.json`, and `starts/`, where tasks count
 * their own starts. Nothing depends on the clock or on the folder's path, so it can be stored.
 */
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { isDeepStrictEqual } from "node:util";
import type { ControlPlane } from "../../agent/dev/control-plane.ts";
import { defined } from "../../worker/std/assert.ts";
import { startBareControlPlane } from "../e2e/bare-control-plane.ts";
import { newFolder, says, startProcess, type TestProcess, until } from "../e2e/harness.ts";
import { unusedPort } from "../support/unused-port.ts";
import { unpackBundle } from "./release-files.ts";

export const HOST = "shop.example";
/** How often each task had started when the cluster was killed. */
export const STARTS = {
  ...{ web: 1, spent: 2, unsent: 1, unseen: 1, gang1: 2, gang2: 2, extract1: 2 },
  ...{ array1: 1, array2: 3, array3: 2, array4: 1 },
};

const task = (name: string, script: string) => ({
  name,
  cpus: 0.1,
  mem: 32,
  command: `cd "\${MESOS_SANDBOX%/agent/slaves/*}"
    await() { until [ -s $1 ]; do sleep 0.2; done; }
    count() { printf x >> starts/$1; starts=$(cat starts/$1); }
    number=$RIMROCK_RUN_INSTANCE
    ${script}`,
});
const FAIL_ONCE = "[ $starts = x ] && exit 1; await finish";
const ARRAY = `count array$number; case $RIMROCK_RUN_PARAMETER in
  good) ;; bad) exit 2;; flaky) ${FAIL_ONCE};; slow|last) await finish;; *) exit 9;; esac`;
const GANG = `count gang$number; await starts/gang2; [ $number$starts = 1x ] && exit 1; await finish`;
const WEB = `count web; cd $MESOS_SANDBOX/data; printf x >> index.html
  exec python3 -m http.server --bind 127.0.0.1 $PORT_HTTP`;

const RUNS = [
  {
    ...task("array", ARRAY),
    each: ["good", "bad", "flaky", "slow", "last"],
    parallel: 2,
    retries: 2,
  },
  { ...task("gang", GANG), instances: 2, gang: {}, retries: 2 },
  { ...task("spent", `count spent; ${FAIL_ONCE}; exit 3`), retries: 1 },
  task("unsent", "count unsent; await no-control-plane; exit 4"),
  task("unseen", "count unseen; await no-agent; exit 5"),
];
/** Needs all that the service leaves, so it waits with a claim. */
const LARGE = { ...task("large", "count large$number"), instances: 2, gang: {}, cpus: 1.95 };
const JOBS = [
  {
    ...task("extract", `count extract$number; ${FAIL_ONCE}`),
    ...{ kind: "job", instances: 2, parallel: 1, retries: 2, backoff: { seconds: 0 } },
  },
  { ...task("report", "count report"), kind: "job", parents: ["extract"] },
];

export class BusyCluster {
  url = "";
  routerPort = 0;
  #plane: ControlPlane | undefined;
  readonly folder: string;
  readonly #bundles: { readonly worker: string; readonly agent: string };

  constructor(folder: string, bundles: { readonly worker: string; readonly agent: string }) {
    this.folder = folder;
    this.#bundles = bundles;
  }

  async startControlPlane(): Promise<void> {
    this.#plane = await startBareControlPlane({
      script: this.#bundles.worker,
      agentScript: this.#bundles.agent,
      folder: join(this.folder, "control-plane"),
      variables: { RIMROCK_OPEN: "yes" },
      logFile: join(this.folder, "log"),
      report: () => {},
      onStart: (port) => {
        this.url = `http://127.0.0.1:${port}`;
      },
    });
  }

  async killControlPlane(): Promise<void> {
    process.kill(defined(this.#plane?.identity(), "workerd runs").pid, "SIGKILL");
    await this.#plane?.stop();
  }

  async startAgent(): Promise<TestProcess> {
    this.routerPort = await unusedPort();
    const agent = startProcess(process.execPath, [
      ...[this.#bundles.agent, "--master", this.url, "--work-dir", join(this.folder, "agent")],
      ...["--containerizer", "process", "--hostname", "vm", "--ip", "127.0.0.1"],
      ...["--resources", "cpus:4;mem:1024;disk:1000;ports:[10500-10599]"],
      ...["--router", `127.0.0.1:${this.routerPort}`],
    ]);
    await says(agent, /registered as/);
    return agent;
  }

  /** GET, or POST if there is a body. */
  async request(path: string, body?: object) {
    const response = await fetch(this.url + path, {
      method: body ? "POST" : "GET",
      headers: { "Content-Type": "application/json" },
      body: JSON.stringify(body),
    });
    if (!response.ok) throw new Error(`${path}: ${response.status} ${await response.text()}`);
    return JSON.parse(await response.text());
  }

  /** Releases the tasks that wait for this file. */
  signal(name: "no-control-plane" | "no-agent" | "finish"): void {
    writeFileSync(join(this.folder, name), "x");
  }

  starts(): Record<string, number> {
    const folder = join(this.folder, "starts");
    const names = readdirSync(folder);
    return Object.fromEntries(names.map((it) => [it, readFileSync(join(folder, it)).length]));
  }
}

/** Returns the cluster's folder. Its tasks still run. */
export async function fillAndKill(release: string): Promise<string> {
  const folder = newFolder();
  for (const name of ["control-plane", "starts"]) mkdirSync(join(folder, name));
  const cluster = new BusyCluster(folder, {
    worker: unpackBundle(release, "worker"),
    agent: unpackBundle(release, "agent"),
  });
  await cluster.startControlPlane();
  let agent: TestProcess;
  try {
    agent = await cluster.startAgent();
    const answers: Record<string, unknown> = {};
    for (const path of await fill(cluster)) answers[path] = await cluster.request(path);
    writeFileSync(join(folder, "answers.json"), JSON.stringify(answers));
  } finally {
    await cluster.killControlPlane();
  }
  const untilStored = (path: string, name: RegExp, content: RegExp) => {
    const matches = (file: string) =>
      name.test(file) && content.test(readFileSync(join(folder, path, file), "utf8"));
    return until(() => readdirSync(join(folder, path)).some(matches), {
      what: () => `${path} has ${content}`,
    });
  };
  // One exit is only in the agent's journal, and one only in its supervisor's record.
  cluster.signal("no-control-plane");
  await untilStored("agent/meta", /^(journal|snapshot$)/, /exited with status 4/);
  agent.child.kill("SIGKILL");
  await agent.ended;
  cluster.signal("no-agent");
  await untilStored("agent/meta/runtime", /\.ended$/, /^5 end$/m);
  return folder;
}

/** Returns the paths that show the work. */
async function fill(cluster: BusyCluster): Promise<string[]> {
  const untilShown = (path: string, pattern: RegExp) =>
    until(async () => pattern.test(JSON.stringify(await cluster.request(path))), {
      what: () => `${path} shows ${pattern}`,
    });
  const service = { kind: "service", ports: ["http"], rimrock: { hosts: [HOST], proofSeconds: 0 } };
  for (const definition of [
    { ...service, ...task("web", WEB), role: "shop", volumes: [{ name: "data", size: 10 }] },
    // It comes first by name, but the host belongs to the older service.
    { ...service, ...task("rival", "exit 1"), role: "other", instances: 0 },
  ]) {
    const { deployment } = await cluster.request("/services", definition);
    await untilShown(`/services/deployments/${deployment.id}`, /"state":"succeeded"/);
  }
  await cluster.request("/jobs", JOBS);
  await cluster.request("/jobs/run?name=extract", {});
  const ids: string[] = [];
  for (const run of RUNS) ids.push((await cluster.request("/runs", run)).id);
  await until(() => isDeepStrictEqual(cluster.starts(), STARTS), {
    what: () => `all have started: ${JSON.stringify(cluster.starts())}`,
  });
  ids.push((await cluster.request("/runs", LARGE)).id);
  await untilShown("/claims", /"status":"HOLDING"/);
  const paths = [
    ...ids.flatMap((id) => [`/runs/${id}`, `/runs/${id}/instances`]),
    ...["/jobs/job?name=extract", "/jobs/job?name=report", "/jobs/history?name=extract"],
    ...["web", "rival"].map((id) => `/services/service?id=${id}`),
    ...["/services/endpoints", "/volumes", "/claims"],
  ];
  for (const path of paths) await untilShown(path, /^(?!.*TASK_STA(GING|RTING))/);
  return [...paths, "/tasks?order=asc"];
}
