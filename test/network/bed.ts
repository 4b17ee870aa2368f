/**
 * Three machines made of namespaces, each with a default root agent, and a fourth, `control`, with
 * the switch, the control plane, the machines' resolver and the user's shell. The host's network is
 * not changed, and the machines cannot reach it. They end with this process, even if it is killed.
 *
 *   const needs = requirement("test-bed");
 *   const bed = new TestBed();
 *   beforeAll(() => bed.open());
 *   afterAll(() => bed.close());
 */
import { chmodSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import type { ProcessList } from "../../agent/dev/data-folder.ts";
import { Operator } from "../../worker/sdk/index.ts";
import { defined } from "../../worker/std/assert.ts";
import {
  endEverything,
  newFolder,
  ROOT,
  says,
  type TestProcess,
  textOf,
  until,
} from "../e2e/harness.ts";
import { keepClusterLogs } from "../support/evidence.ts";
import { createSwitch, Machine, PATH } from "../workloads/machine.ts";

/** The only name that the machines' resolver knows. */
export const OUTSIDE = { name: "outside.example.test", address: "192.0.2.7" } as const;
const DATA = "/var/lib/rimrock";

export interface BedOptions {
  /** More flags for the agent of a machine. */
  readonly agentFlags?: (machine: Machine) => readonly string[];
  /** Flags for the agents' Node. */
  readonly nodeFlags?: readonly string[];
  /** More variables for the control plane. */
  readonly variables?: Readonly<Record<string, string>>;
  /** What each agent offers. */
  readonly resources?: string;
  /** Runs before the machine's agent first starts after a boot. */
  readonly prepare?: (machine: Machine) => void | Promise<void>;
  /** Keeps the agents' work directories on the host, for `powerOn`. */
  readonly reboots?: boolean;
  /** Machines that each have a NAT of their own. Only `control` can connect to them. */
  readonly behindNat?: readonly string[];
  /** The checkout whose agents run. */
  readonly agentRoot?: string | undefined;
}

export class TestBed {
  readonly control = new Machine("control", "10.77.0.1");
  readonly nodes: readonly [Machine, Machine, Machine];
  /** The control plane, as the machines reach it. */
  readonly master = `http://${this.control.address}:5050`;
  /** The control plane, as this process reaches it. */
  url = "";
  /** An administrator's. */
  token = "";
  readonly #options: BedOptions;
  readonly #agents = new Map<Machine, TestProcess>();
  readonly #disks = new Map<Machine, string>();
  #controlPlane: TestProcess | undefined;
  #copyLogs: (() => void) | undefined;

  constructor(options: BedOptions = {}) {
    this.#options = options;
    const node = (n: number) =>
      new Machine(`node${n}`, `10.77.${options.behindNat?.includes(`node${n}`) ? n : 0}.1${n}`);
    this.nodes = [node(1), node(2), node(3)];
  }

  get operator(): Operator {
    return new Operator({ master: this.url, credentials: { token: this.token } });
  }

  /** Boots and connects the machines, without a control plane or agents. */
  async openMachines(): Promise<void> {
    const { control, nodes } = this;
    if (this.#options.reboots)
      for (const node of nodes) this.#disks.set(node, newFolder("/var/lib"));
    await Promise.all([control, ...nodes].map((machine) => this.#boot(machine)));
    createSwitch(control.pid, control.address);
    for (const node of nodes) await this.#plugIn(node);
    await this.#startResolver();
  }

  /** Resolves when all agents have joined. */
  async open(): Promise<void> {
    const { control, nodes } = this;
    await this.openMachines();
    const [port] = await Promise.all([control.expose(5050), this.startControlPlane()]);
    this.url = `http://127.0.0.1:${port}`;
    this.token = readFileSync(control.pathOf(`${DATA}/admin-token`), "utf8").trim();
    const joining = await this.sh(`rimrock token create --kind join --uses ${nodes.length}`);
    for (const node of nodes) {
      await this.#options.prepare?.(node);
      this.startAgent(node, "--join", joining.trim());
    }
    for (const node of nodes) await this.untilConnected(node);
  }

  async close(): Promise<void> {
    this.#copyLogs?.();
    await Promise.all([this.control, ...this.nodes].map((machine) => machine.dismantle()));
    await endEverything();
  }

  /** Runs a script on `control`, where `rimrock` is logged in. Throws unless it succeeds. */
  sh(script: string): Promise<string> {
    return this.control.sh(script, this.#login);
  }

  /** Starts a program on `control`, where `rimrock` is logged in. */
  start(...argv: readonly string[]): TestProcess {
    return this.control.start(argv, this.#login);
  }

  /** With the data of the previous start. */
  async startControlPlane(): Promise<void> {
    const argv = ["rimrock", "start", "--agents", "0", "--host", "0.0.0.0", "--data", DATA];
    const env = { PATH, RIMROCK_OPEN: "no", ...this.#options.variables };
    this.#copyLogs ??= keepClusterLogs(this.control.pathOf(DATA));
    this.#controlPlane = this.control.start(argv, env);
    await says(this.#controlPlane, /Ctrl-C/);
  }

  async stopControlPlane(): Promise<void> {
    const started = defined(this.#controlPlane, "the control plane was started");
    process.kill(pidOnHost(started), "SIGTERM");
    await started.ended;
  }

  /** While it is down, packets between the machines and the control plane vanish. */
  async setUplink(state: "up" | "down"): Promise<void> {
    const change = `iptables ${state === "down" ? "-A" : "-D"}`;
    await this.control.sh(`${change} INPUT -i lan -p tcp --dport 5050 -j DROP
      ${change} OUTPUT -o lan -p tcp --sport 5050 -j DROP`);
  }

  /** Boots a machine after `powerOff`, and starts its agent. Needs the option `reboots`. */
  async powerOn(node: Machine): Promise<void> {
    await node.dismantle();
    await this.#boot(node);
    await this.#plugIn(node);
    await this.#options.prepare?.(node);
    this.startAgent(node);
  }

  /** The directory that survives the machine's reboots. Needs the option `reboots`. */
  diskOf(node: Machine): string {
    return defined(this.#disks.get(node), "the machine has a disk");
  }

  /** Where this process finds the /proc directory of a process of `rimrock start`. */
  procOf(name: "control-plane" | "front-door"): string {
    const text = readFileSync(this.control.pathOf(`${DATA}/processes.json`), "utf8");
    const child = (JSON.parse(text) as ProcessList).children.find((it) => it.name === name);
    return this.control.pathOf(`/proc/${defined(child, `${name} runs`).pid}`);
  }

  /** Does not wait. `flags` are added to those of the options. */
  startAgent(node: Machine, ...flags: readonly string[]): TestProcess {
    const argv = [
      process.execPath,
      ...(this.#options.nodeFlags ?? []),
      join(this.#options.agentRoot ?? ROOT, "agent/bin/rimrock-agent.mjs"),
    ];
    // Each machine would otherwise offer what this host has.
    argv.push(
      "--master",
      this.master,
      "--resources",
      this.#options.resources ?? "cpus:4;mem:4096;disk:4096",
    );
    argv.push(...(this.#options.agentFlags?.(node) ?? []), ...flags);
    if (this.#disks.has(node)) argv.push("--work-dir", `${this.#disks.get(node)}/agent`);
    const agent = node.start(argv, { PATH });
    this.#agents.set(node, agent);
    return agent;
  }

  /** The latest agent process of the machine; its log is in `err`. */
  agentOf(node: Machine): TestProcess {
    return defined(this.#agents.get(node), "the machine's agent was started");
  }

  /** Signals only the agent's process. Its tasks go on. */
  async killAgent(node: Machine, signal: NodeJS.Signals = "SIGKILL"): Promise<void> {
    const agent = this.agentOf(node);
    process.kill(pidOnHost(agent), signal);
    await until(() => agent.child.exitCode !== null || agent.child.signalCode !== null, {
      what: () => `the agent of ${node.name} has ended`,
    });
  }

  /** Waits until the machine's latest agent process has registered. */
  async untilConnected(node: Machine): Promise<void> {
    await says(this.agentOf(node), /registered as/);
  }

  /** The first result that is neither false nor undefined. A failure shows the agents' logs. */
  eventually<T>(what: string, look: () => Promise<T | false | undefined>): Promise<T> {
    return until(async () => (await look()) || sleep(100, undefined), {
      what: () => `${what}\n${this.logs()}`,
      withinMs: 180_000,
    });
  }

  /** The end of each agent's log. */
  logs(): string {
    return [...this.#agents]
      .map(([{ name }, agent]) => `--- ${name}\n${textOf(agent).slice(-3_000)}`)
      .join("\n");
  }

  get #login(): Readonly<Record<string, string>> {
    return { PATH, RIMROCK_MASTER: this.master, RIMROCK_TOKEN: this.token };
  }

  async #boot(machine: Machine): Promise<void> {
    const disk = this.#disks.get(machine);
    // Tasks run as other users too.
    if (disk) chmodSync(disk, 0o755);
    const kept = [disk, this.#options.agentRoot].flatMap((it) => (it && it !== ROOT ? [it] : []));
    await machine.boot(newFolder(), { kept });
    machine.write("/etc/hosts", `127.0.0.1 localhost\n${machine.address} ${machine.name}\n`);
    machine.write("/etc/resolv.conf", `nameserver ${this.control.address}\n`);
  }

  async #plugIn(node: Machine): Promise<void> {
    const { name, address } = node;
    node.plugInto(this.control.pid);
    if (!this.#options.behindNat?.includes(name)) return;
    await this.control.sh(`ip link set ${name} nomaster; echo 1 >/proc/sys/net/ipv4/ip_forward
      ip address add ${address.replace(/\d+$/, "1")}/24 dev ${name}
      iptables -t nat -A POSTROUTING -s ${address} -j MASQUERADE --random
      iptables -A FORWARD -o ${name} -m conntrack ! --ctstate ESTABLISHED,RELATED -j DROP`);
  }

  async #startResolver(): Promise<void> {
    const flags = ["--no-daemon", "--conf-file=/dev/null", "--no-resolv", "--no-hosts"];
    flags.push("--bind-interfaces", `--listen-address=${this.control.address}`, "--address=/#/");
    flags.push(`--host-record=${OUTSIDE.name},${OUTSIDE.address}`);
    await says(this.control.start(["dnsmasq", ...flags], { PATH }), /started/);
  }
}

/** The pid of a program that was started on a machine. `started.pid` is that of `nsenter`. */
export function pidOnHost(started: TestProcess): number {
  const pid = Number(readFileSync(`/proc/${started.pid}/task/${started.pid}/children`, "utf8"));
  if (!(pid > 0)) throw new Error(`the program is not running:\n${textOf(started)}`);
  return pid;
}
