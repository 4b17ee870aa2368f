/**
 * A cluster that requires authentication, with one agent on each of several machines, and a client
 * machine on which commands run. This process is the network's switch and hosts the control plane.
 */
import { execFileSync } from "node:child_process";
import { cpSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import type { ServingInstance } from "../../worker/protocol/services/endpoints.ts";
import { Operator } from "../../worker/sdk/index.ts";
import {
  killAndAwaitRestart,
  newFolder,
  ROOT,
  startCluster,
  succeed,
  type TestCluster,
  type TestProcess,
  textOf,
  until,
} from "../e2e/harness.ts";
import { INSTALLED } from "./install.ts";
import { createSwitch, Machine, PATH } from "./machine.ts";
import { commandsOf } from "./readme.ts";
import type { Workload } from "./workload.ts";

const NETWORK = "10.77.0";
const EXAMPLES = "/srv/examples";
const WORK_DIRECTORY = "/var/lib/rimrock-agent";
const PATIENCE_MS = 600_000;
/** All machines share the host's cores, which Java's optimizing compiler would keep busy. */
const JAVA_TOOL_OPTIONS = "-XX:TieredStopAtLevel=1";
const AGENT = join(ROOT, "agent/bin/rimrock-agent.mjs");

export class Site {
  readonly master: string;
  readonly client: Machine;
  /** node1, node2, …, also those that were removed. */
  readonly machines: Machine[] = [];
  readonly #workload: Workload;
  readonly #example: string;
  readonly #network: string;
  readonly #patienceMs: number;
  readonly #folder = newFolder();
  readonly #shared = newFolder();
  readonly #agents = new Map<string, TestProcess>();
  /** The host's directory that holds each machine's work directory. */
  readonly #disks = new Map<Machine, string>();
  readonly #startMs = performance.now();
  #cluster: TestCluster | undefined;
  /** An administrator's. */
  token = "";

  constructor(workload: Workload) {
    this.#workload = workload;
    this.#example = workload.examples?.[0] ?? workload.name;
    this.#network = workload.network ?? NETWORK;
    this.#patienceMs = workload.patienceMs ?? PATIENCE_MS;
    this.master = `http://${this.#network}.1:5050`;
    this.client = new Machine("client", `${this.#network}.2`);
  }

  get operator(): Operator {
    return new Operator({ master: this.master, credentials: { token: this.token } });
  }

  async open(): Promise<void> {
    createSwitch(process.pid, `${this.#network}.1`);
    const settings = { agents: 0, port: 5050, args: ["--host", "0.0.0.0"] };
    this.#cluster = await startCluster({ ...settings, env: { RIMROCK_OPEN: "no" } });
    this.token = readFileSync(join(this.#cluster.dataDir, "admin-token"), "utf8").trim();
    await this.#boot(this.client);
    cpSync(join(ROOT, "docs/examples"), this.client.pathOf(EXAMPLES), { recursive: true });
    await Promise.all(Array.from({ length: this.#workload.machines }, () => this.addMachine()));
  }

  async close(): Promise<void> {
    for (const machine of this.machines) await machine.dismantle();
  }

  /** Resolves when its agent has joined. `prepare` runs before the machine can get tasks. */
  async addMachine(prepare?: (machine: Machine) => Promise<void>): Promise<Machine> {
    const number = this.machines.length + 1;
    const machine = new Machine(`node${number}`, `${this.#network}.${10 + number}`);
    this.machines.push(machine);
    await this.#boot(machine);
    await prepare?.(machine);
    const joining = await this.sh("rimrock token create --kind join");
    const agent = this.#startAgent(machine, "--join", joining.trim());
    const hasJoined = async (): Promise<boolean> => {
      await sleep(200);
      const { get_agents } = await this.operator.ask({ type: "GET_AGENTS" });
      return (get_agents?.agents ?? []).some((it) => it.agent_info.hostname === machine.name);
    };
    await until(hasJoined, {
      what: () => `${machine.name} has joined:\n${textOf(agent)}`,
      withinMs: this.#patienceMs,
      unless: () => agent.child.exitCode !== null,
    });
    this.#pointClientAtNameServers();
    return machine;
  }

  machine(nameOrAddress: string): Machine {
    const found = this.machines.find((it) => [it.name, it.address].includes(nameOrAddress));
    if (found === undefined) throw new Error(`no machine is called '${nameOrAddress}'`);
    return found;
  }

  /** Cuts the power. Nobody helps, unless the machine has a volume: only a person gives up data. */
  async removeMachine(nameOrAddress: string): Promise<void> {
    const machine = this.machine(nameOrAddress);
    machine.powerOff();
    this.#pointClientAtNameServers();
    const listed = async () => {
      const { get_agents } = await this.operator.ask({ type: "GET_AGENTS" });
      return get_agents?.agents?.find((it) => it.agent_info.hostname === machine.name);
    };
    if ((await listed())?.total_resources?.some(({ disk }) => disk?.persistence)) {
      await this.sh(`rimrock agent gone --yes ${machine.name}`);
      this.say(`gave up the volumes of ${machine.name}`);
    }
    await this.eventually(`the master misses ${machine.name}`, async () => !(await listed()));
    this.say(`removed ${machine.name}`);
  }

  /** Boots a machine after `powerOff`, and starts its agent. Needs the workload's `reboots`. */
  async powerOn(machine: Machine): Promise<void> {
    await machine.dismantle();
    await this.#boot(machine);
    this.#startAgent(machine);
  }

  /** While it is down, packets between the machines and the control plane vanish. */
  setUplink(state: "up" | "down"): void {
    const change = state === "down" ? "-A" : "-D";
    execFileSync("iptables", [change, "INPUT", "-i", "lan", "-j", "DROP"]);
  }

  /** Kills only the agent's process, and starts it again. Its tasks go on. */
  async killAgent(nameOrAddress: string): Promise<void> {
    const machine = this.machine(nameOrAddress);
    await succeed(machine.start(["sh", "-c", "kill -9 $(cat /run/agent.pid)"]));
    await this.#agents.get(machine.name)?.ended;
    this.#startAgent(machine);
    this.say(`killed and restarted the agent of ${machine.name}`);
  }

  async killControlPlane(): Promise<void> {
    if (this.#cluster) await killAndAwaitRestart(this.#cluster, "control-plane");
    this.say("killed and restarted the control plane");
  }

  /** Waits until the service has so many endpoints, and returns them. */
  endpointsOf(id: string, count: number): Promise<readonly ServingInstance[]> {
    return this.eventually(`${id} has ${count} ready instances`, async () => {
      const [service] = await this.operator.services.endpoints({ id: [id] });
      return service?.instances.length === count && service.instances;
    });
  }

  /** The same, as the names of their machines. */
  async hostsOf(id: string, count: number): Promise<string[]> {
    return (await this.endpointsOf(id, count)).map(({ hostname }) => hostname);
  }

  /** Runs the commands under a heading of the README, and returns their standard output. */
  follow(heading: string, example = this.#example): Promise<string> {
    return this.sh(`cd ${EXAMPLES}/${example}\n${commandsOf(example, heading)}`);
  }

  /** Runs a script on the client, in the example's directory. Throws unless it succeeds. */
  async sh(script: string): Promise<string> {
    const started = this.start(script);
    const timer = setTimeout(() => process.kill(-started.pid, "SIGKILL"), this.#patienceMs);
    const end = await started.ended.finally(() => clearTimeout(timer));
    if (end === 0) return started.out.join("\n");
    const tail = [...started.out.slice(-40), ...started.err.slice(-60)].join("\n");
    throw new Error(`${script.trim()}\nended with ${end}:\n${tail}`);
  }

  start(script: string): TestProcess {
    return this.client.start(["sh", "-ec", `. /etc/rimrock.sh\n${script}`], { JAVA_TOOL_OPTIONS });
  }

  /** The first result that is neither false, undefined nor an exception. */
  async eventually<T>(what: string, look: () => Promise<T | false | undefined>): Promise<T> {
    const deadlineMs = performance.now() + this.#patienceMs;
    let cause: unknown;
    while (performance.now() < deadlineMs) {
      const startMs = performance.now();
      try {
        const value = await look();
        if (value !== undefined && value !== false) return value;
      } catch (error) {
        cause = error;
      }
      // A check that starts a program must leave the cores to what it waits for.
      await sleep(1_000 + Math.min(performance.now() - startMs, 5_000));
    }
    throw new Error(`never came true: ${what}`, { cause });
  }

  /** Reports a step or a checked result. */
  say(text: string): void {
    const seconds = ((performance.now() - this.#startMs) / 1_000).toFixed(0);
    console.log(`${seconds.padStart(5)} s  ${text}`);
  }

  /** What the cluster and its tasks last said, for a failure's report. */
  async describe(): Promise<string> {
    const lists = "rimrock status; rimrock service list; rimrock task list --all | head -n 40";
    const parts = [await this.sh(`set +e; exec 2>&1; ${lists}; true`)];
    const files = `find ${WORK_DIRECTORY} -type f -name 'std[eo]*' -size +0 -printf '%T@ %p\\n'`;
    const tails = `${files} | sort -n | tail -n 4 | cut -d' ' -f2- | xargs -r tail -v -n 15`;
    for (const machine of this.machines.filter(({ isOn }) => isOn)) {
      const shown = machine.start(["sh", "-c", `${tails} | cut -c-300`]);
      await shown.ended;
      const log = this.#agents.get(machine.name)?.err.slice(-5) ?? [];
      parts.push(`--- ${machine.name}`, ...log, ...shown.out);
    }
    return parts.join("\n");
  }

  /** Writes a script for each machine that runs a command there, and returns their directory. */
  exposeShells(): string {
    const outside = `nsenter --target=${process.env.RIMROCK_WORKLOADS_PID} --pid --mount`;
    const folder = newFolder();
    for (const machine of [this.client, ...this.machines]) {
      const shell = machine.enter("sh", "-c", `'. /etc/rimrock.sh; eval "\${*:-exec bash}"'`, "sh");
      const text = `#!/bin/sh\nexec ${outside} nsenter ${shell.join(" ")} "$@"\n`;
      writeFileSync(join(folder, machine.name), text, { mode: 0o700 });
    }
    return folder;
  }

  async #boot(machine: Machine): Promise<void> {
    const { sharedDirectory, reboots } = this.#workload;
    const mounts = new Map<string, string>();
    if (sharedDirectory) mounts.set(this.#shared, sharedDirectory);
    if (reboots) {
      const disk = this.#disks.get(machine) ?? newFolder();
      this.#disks.set(machine, disk);
      mounts.set(disk, WORK_DIRECTORY);
    }
    await machine.boot(this.#folder, { opt: INSTALLED, kept: [...mounts.keys()] });
    for (const [kept, path] of mounts)
      await machine.sh(`chmod 755 ${kept}; mkdir -p ${path}; mount --bind ${kept} ${path}`);
    machine.plugInto(process.pid);
    const nodes = Array.from({ length: 20 }, (_, n) => `${this.#network}.${11 + n} node${n + 1}\n`);
    machine.write(
      "/etc/hosts",
      `127.0.0.1 localhost\n${this.#network}.2 client\n${nodes.join("")}`,
    );
    machine.write("/etc/resolv.conf", `nameserver ${machine.address}\n`);
    const login = `export RIMROCK_MASTER=${this.master} RIMROCK_TOKEN=${this.token}\ncd ${EXAMPLES}/${this.#example}`;
    machine.write(
      "/etc/rimrock.sh",
      `export PATH=${PATH}\n${machine === this.client ? login : ""}\n`,
    );
  }

  #startAgent(machine: Machine, ...more: readonly string[]): TestProcess {
    const { resources = "cpus:4;mem:4096", agentFlags = [], sharedDirectory } = this.#workload;
    const flags = ["--master", this.master, "--ip", machine.address, "--dns", machine.address];
    flags.push("--resources", resources, "--containerizers", "mesos", ...agentFlags, ...more);
    if (sharedDirectory) flags.push("--shared-dirs", sharedDirectory);
    flags.push("--executor-environment-variables", JSON.stringify({ JAVA_TOOL_OPTIONS }));
    const script = '. /etc/rimrock.sh; echo $$ >/run/agent.pid; exec "$@"';
    const argv = ["sh", "-c", script, "agent", process.execPath, AGENT, ...flags];
    const agent = machine.start(argv);
    this.#agents.set(machine.name, agent);
    return agent;
  }

  #pointClientAtNameServers(): void {
    const servers = this.machines.filter(({ isOn }) => isOn);
    const lines = servers.map(({ address }) => `nameserver ${address}\n`);
    this.client.write("/etc/resolv.conf", `options timeout:1\n${lines.join("")}`);
  }
}
