/** A running cluster with something to look at on every page. */
import { Operator, Scheduler, takeResources } from "../../worker/sdk/index.ts";
import {
  newFolder,
  rimrock,
  startAgent,
  startCluster,
  succeed,
  type TestCluster,
  until,
} from "../e2e/harness.ts";

export const MARKUP = "<img src=x onerror=alert(1)>";

const SERVE = String.raw`n=0; while :; do n=$((n+1)); printf 'GET /items/%d \033[32m200\033[0m\n' $n; sleep 2; done`;
const FAIL = `echo reading orders; echo '${MARKUP}'; echo 'fatal: no table named orders' >&2; exit 7`;

export interface Work {
  readonly name: string;
  readonly role?: string;
  /** Uses only this agent. */
  readonly hostname?: string;
  /** Shell commands by task name. */
  readonly tasks: Readonly<Record<string, string>>;
}

export class Scene {
  readonly cluster: TestCluster;
  readonly operator: Operator;
  readonly #stop = new AbortController();

  constructor(cluster: TestCluster) {
    this.cluster = cluster;
    this.operator = new Operator({ master: cluster.url });
  }

  /** `shop` runs, `etl` fails again and again, and a limit keeps offers from `training`. */
  static async start(): Promise<Scene> {
    const scene = new Scene(await startCluster({ agents: 0 }));
    const quota = rimrock([
      "quota",
      "set",
      "research",
      "--limit",
      "cpus=0",
      "--limit",
      "mem=0",
      "--master",
      scene.cluster.url,
    ]);
    await Promise.all([
      scene.addAgent("node-1", "east"),
      scene.addAgent("node-2", "west"),
      succeed(quota),
    ]);
    await scene.run({
      name: "shop",
      role: "web/shop",
      hostname: "node-1",
      tasks: { "api-1": SERVE, "api-2": SERVE, [MARKUP]: "sleep 86400" },
    });
    await scene.run({
      name: "etl",
      role: "batch",
      tasks: { "import-1": FAIL, "import-2": FAIL, "import-3": FAIL, report: "echo done" },
    });
    scene.subscribe({ name: "training", role: "research", tasks: { train: "sleep 86400" } });
    return scene;
  }

  async addAgent(hostname: string, rack: string) {
    const args = [
      "--hostname",
      hostname,
      "--attributes",
      `rack:${rack}`,
      "--resources",
      "cpus:4;mem:8192;disk:20480",
    ];
    const process = startAgent(this.cluster.url, newFolder(), args);
    const find = async () =>
      (await this.operator.records.search("agents", { name: hostname })).agents[0];
    return { process, id: (await until(find, { what: () => `${hostname} has joined` })).id };
  }

  /** Resolves with the tasks once each has started. */
  async run(work: Work) {
    this.subscribe(work);
    const started = async () => {
      const { tasks } = await this.operator.records.search("tasks", {
        framework: work.name,
        state: ["running", "ended"],
      });
      return tasks.length >= Object.keys(work.tasks).length && tasks;
    };
    return await until(started, { what: () => `the tasks of ${work.name} have started` });
  }

  subscribe({ name, role = "*", hostname, tasks }: Work): void {
    const waiting = Object.entries(tasks);
    const scheduler = new Scheduler({
      master: this.cluster.url,
      framework: {
        user: "",
        name,
        roles: [role],
        checkpoint: true,
        failover_timeout: 3_600,
        capabilities: [{ type: "MULTI_ROLE" }],
      },
    });
    const use = async (offer) => {
      let { resources } = offer;
      const launched = [];
      while (waiting.length > 0 && (hostname ?? offer.hostname) === offer.hostname) {
        const take = takeResources(resources, { cpus: 0.25, mem: 256 });
        if (!take.ok) break;
        const [task, value] = waiting.shift();
        resources = take.rest;
        const labels = { labels: [{ key: "team", value: name }] };
        launched.push({
          name: task,
          task_id: { value: task.replace(/\W/g, "-") },
          resources: take.taken,
          command: { value },
          labels,
        });
      }
      if (launched.length > 0) await scheduler.launch(offer, launched);
      else await scheduler.decline({ offer_ids: [offer.id] });
      if (waiting.length === 0) await scheduler.suppress();
    };
    // A journey may tear the framework down.
    scheduler
      .run({ OFFERS: ({ offers }) => Promise.all(offers.map(use)) }, { signal: this.#stop.signal })
      .catch(() => {});
  }

  /** `endEverything` ends the processes. */
  stop(): void {
    this.#stop.abort();
  }
}
