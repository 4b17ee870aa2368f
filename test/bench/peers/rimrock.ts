/** An installed `rimrock start`, with one agent that runs plain processes. */
import { execFileSync } from "node:child_process";
import { copyFileSync, readFileSync } from "node:fs";
import { join } from "node:path";
import type { ProcessList } from "../../../agent/dev/data-folder.ts";
import { Operator } from "../../../worker/sdk/operator.ts";
import { newFolder, says, startProcess, type TestProcess, until } from "../../e2e/harness.ts";
import { finished } from "../../frameworks/reach/balanced.ts";
import {
  type Driver,
  type HttpsServer,
  responds,
  TASK_MEMORY_MB,
  TASKS_MAX,
  UPDATE_SHARE,
} from "./driver.ts";

const MASTER = "http://127.0.0.1:5050";
const TASK = { cpus: 0.1, mem: TASK_MEMORY_MB };

export class RimrockDriver implements Driver {
  readonly url = MASTER;
  readonly #executable: string;
  readonly #folder = newFolder();
  readonly #node = join(this.#folder, "node");
  readonly #data = join(this.#folder, "data");
  readonly #operator = new Operator({ master: MASTER });
  /** Connects at the first read, and stays open. */
  readonly #events = this.#operator.records.events({ after: "0", types: ["run"] });

  readonly cli = {
    help: (): TestProcess => this.#rimrock(["--help"]),
    listNodes: (): TestProcess => this.#rimrock(["agent", "list"]),
    listNodesOverHttps: ({ url, caFile }: HttpsServer): TestProcess =>
      this.#rimrock(["agent", "list"], { RIMROCK_MASTER: url, NODE_EXTRA_CA_CERTS: caFile }),
    detachedRun: (command: string): TestProcess => this.#rimrock(["run", "--detach", command]),
  };

  constructor(executable: string) {
    this.#executable = executable;
    // Sharing Node's pages with the benchmark's own processes would lower Rimrock's PSS.
    copyFileSync(process.execPath, this.#node);
    execFileSync("sync", [this.#node]);
  }

  async start(): Promise<void> {
    const size = [`--cpus=${TASKS_MAX * TASK.cpus}`, `--mem=${TASKS_MAX * TASK.mem}`];
    await says(this.#rimrock(["start", `--data=${this.#data}`, "--agents=1", ...size]), /runs at/);
  }

  async run(command: string, copies: number): Promise<void> {
    const { id } = await this.#operator.runs.create({ command, instances: copies, ...TASK });
    for (;;) {
      const { value: event } = await this.#events.next();
      if (!event) throw new Error("the event stream has ended");
      if (!("definition" in event) || event.definition.id !== id) continue;
      if (event.type === "run.finished") return;
      if (event.type !== "run.created") throw new Error(`run ${id}: ${event.definition.message}`);
    }
  }

  async deploy(command: string, instances: number): Promise<void> {
    const { services } = this.#operator;
    const changed = await services.deploy({
      id: "/service",
      cmd: command,
      instances,
      ...TASK,
      portDefinitions: [],
      backoffSeconds: 0,
      upgradeStrategy: { minimumHealthCapacity: 1 - UPDATE_SHARE, maximumOverCapacity: 0 },
      rimrock: { drainSeconds: 0, proofSeconds: 0 },
    });
    await finished(services, changed);
  }

  /** The supervisor restarts workerd. */
  async crashServer(): Promise<void> {
    const workerd = this.#processes().children.find(({ name }) => name === "control-plane");
    if (workerd === undefined) throw new Error("the control plane is not running");
    process.kill(workerd.pid, "SIGKILL");
    const url = `${MASTER}/services/service?id=/service`;
    await until(() => responds(url), { what: () => "Rimrock responds" });
  }

  controlPlanePids(): readonly number[] {
    const { supervisor, children } = this.#processes();
    const others = children.filter(({ name }) => !name.startsWith("agent-"));
    return [supervisor, ...others].map(({ pid }) => pid);
  }

  #processes(): ProcessList {
    return JSON.parse(readFileSync(join(this.#data, "processes.json"), "utf8"));
  }

  #rimrock(args: readonly string[], more: Readonly<Record<string, string>> = {}): TestProcess {
    const env = { ...more, RIMROCK_AGENT_DOCKER_SOCKET: join(this.#folder, "no-docker.sock") };
    return startProcess(this.#node, [this.#executable, ...args], { env });
  }
}
