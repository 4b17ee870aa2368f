/**
 * The machines of `rimrock start --docker`. Each is a container, in which an agent runs as root
 * with the cgroups runtime, and has its work directory in a volume.
 *
 * 1. Every connection crosses the container's stdin and stdout, so that nothing depends on sharing
 *    a network or files with the Docker daemon, which may run in a virtual machine.
 * 2. A closed pipe ends the machine, however the supervisor has ended.
 * 3. A machine keeps its name and address, so that a new container is a reboot to the cluster.
 */
import type { ChildProcess } from "node:child_process";
import { randomBytes } from "node:crypto";
import { readFileSync, statSync } from "node:fs";
import { connect } from "node:net";
import { networkInterfaces } from "node:os";
import { join } from "node:path";
import type { Duplex } from "node:stream";
import { DEFAULT_ROUTER_PORT } from "../../../worker/protocol/agents/router.ts";
import { assert, unreachable } from "../../../worker/std/assert.ts";
import { errnoOf } from "../../system/files.ts";
import { LOCAL_HOST, type LocalAgents } from "../local-agent.ts";
import boot from "./boot.sh";
import { checkDocker, docker } from "./docker.ts";
import { type BuildOptions, buildImage, findRecipe, type Recipe, temporaryImage } from "./image.ts";
import {
  hasFolder,
  type Inventory,
  type Labels,
  labelTexts,
  ownLabels,
  removeContainers,
  sweepAbandoned,
  takeInventory,
} from "./inventory.ts";
import { LoopbackPorts } from "./loopback-ports.ts";
import { Multiplexer } from "./multiplexer.ts";
import { type MachineRecord, readRecord, writeRecord } from "./record.ts";
import {
  type FromMachine,
  joinSocket,
  type Start,
  TCP_OPTIONS,
  type ToMachine,
} from "./requests.ts";

export interface MachineOptions extends LocalAgents, BuildOptions {
  readonly dataDir: string;
  /** The folder with the bundles of the agent and of `inside.ts`. */
  readonly bundles: string;
  /** Where the front door listens. */
  readonly master: { readonly host: string; readonly port: number };
}

/** How to run one machine. */
export interface Machine {
  readonly name: string;
  readonly container: string;
  /** The arguments of `docker`. */
  readonly argv: readonly string[];
  /** Call it after each start of that command, whose stdin and stdout must be pipes. */
  attach(child: ChildProcess): void;
}

interface Prepared {
  readonly labels: Labels;
  readonly image: string;
  readonly cgroupVersion: string;
  readonly routerPort: number | undefined;
}

const WORK_DIRECTORY = "/var/lib/rimrock-agent";
/** Beside the agents' own ranges, 10.237.0.0/20 and 10.238.0.0/15. Each cluster gets a /24. */
const RANGE = "10.236";
const SUBNET_TRIES = 16;
/**
 * As powerful as `--privileged`, which fails where Docker itself lacks a capability, as in the
 * containers of some CI services.
 */
const PRIVILEGES = [
  ...["SYS_ADMIN", "NET_ADMIN", "SYS_PTRACE"].map((name) => `--cap-add=${name}`),
  ...["seccomp", "apparmor", "systempaths"].map((name) => `--security-opt=${name}=unconfined`),
  ...["--security-opt=label=disable", "--cgroupns=private"],
  ...["--device-cgroup-rule=a *:* rwm", "--userns=host", "--user=0"],
];

export class Machines {
  readonly #options: MachineOptions;
  readonly #ports = new LoopbackPorts();
  #recorded: MachineRecord = { id: randomBytes(4).toString("hex"), machines: 0 };
  #prepared: Prepared | undefined;

  constructor(options: MachineOptions) {
    this.#options = options;
  }

  /** Checks Docker, and creates the image and the network. Throws an error for the user. */
  async prepare(): Promise<void> {
    const { dataDir, report } = this.#options;
    const [checking, listing] = [checkDocker(), takeInventory()];
    // The check explains a failure better than the listing does.
    const [recipe] = await Promise.all([
      findRecipe(process.env),
      listing.catch(() => {}),
      checking,
    ]);
    const [{ cgroupVersion }, inventory] = [await checking, await listing];
    const record = readRecord(dataDir) ?? this.#recorded;
    this.#record(record);
    const own = ownLabels(record.id, dataDir, this.#options);
    rejectCopy(inventory, own);
    await endEarlierMachines(inventory, own);
    warnOfLostVolumes(inventory, record, report);
    await sweepAbandoned(inventory, own, report);
    const image = recipe.isBuilt ? recipe.image : await this.#build(recipe);
    const subnet = await ensureNetwork(inventory, own);
    const routerPort = await this.#openRouterPort(record.routerPort);
    this.#record({ routerPort });
    this.#prepared = { labels: { ...own, subnet }, image, cgroupVersion, routerPort };
  }

  /** `number`: from 1. `variables`: for the agent. They stay off the command line. */
  machine(number: number, variables: Readonly<Record<string, string>> | undefined): Machine {
    assert(this.#prepared !== undefined, "the machines are prepared");
    const { labels, image, cgroupVersion, routerPort } = this.#prepared;
    const { bundles, master, agents, cpus, mem, openRealms } = this.#options;
    const [name, container] = [`machine-${number}`, containerName(labels.cluster, number)];
    // Docker takes the first address for itself.
    const ip = `${labels.subnet}.${number + 1}`;
    const program = readFileSync(join(bundles, "machine.mjs"));
    const volumeLabels = labelTexts(labels).map((text) => `volume-label=${text}`);
    const argv = [
      ...["run", "--rm", "--interactive", "--init", `--name=${container}`, `--hostname=${name}`],
      // Docker would log all traffic.
      "--log-driver=none",
      ...labelTexts(labels).map((text) => `--label=${text}`),
      ...[`--network=rimrock-${labels.cluster}`, `--ip=${ip}`, `--network-alias=${name}`],
      // Overlay file systems, which images need, cannot be mounted on the container's own.
      `--mount=${[`type=volume,src=${container},dst=${WORK_DIRECTORY}`, ...volumeLabels].join()}`,
      ...PRIVILEGES,
      // On cgroup v2, crun raises a limit to load its filter of devices.
      ...(cgroupVersion === "2" ? ["--cap-add=SYS_RESOURCE"] : []),
      ...["--entrypoint=sh", "--pull=never", image],
      ...["-c", boot, "boot", String(program.length), `${labels.subnet}.0/24`],
    ];
    const given = Object.entries(process.env).filter(([key]) => key.startsWith("RIMROCK_AGENT_"));
    const start: Start = {
      type: "START",
      agent: {
        ...{ agents, cpus, mem, openRealms, number, ip, router: routerPort },
        containerizer: "cgroups",
        masterUrl: `http://${LOCAL_HOST}:${master.port}`,
        workDirectory: WORK_DIRECTORY,
      },
      variables: { ...Object.fromEntries(given), ...variables },
    };
    return { name, container, argv, attach: (child) => this.#attach(child, program, start) };
  }

  close(): void {
    this.#ports.close();
  }

  #attach({ stdin: output, stdout: input }: ChildProcess, program: Buffer, start: Start): void {
    assert(input !== null && output !== null, "a machine's stdin and stdout are pipes");
    output.write(program);
    // The program's first byte says that it runs. Anything sent earlier might be read with it.
    input.once("data", () => {
      const machine: Multiplexer<ToMachine, FromMachine> = new Multiplexer(
        { input, output, parity: 0 },
        (request, connection) => void this.#serve(machine, request, connection),
      );
      this.#noteStarted(start.agent.number);
      const agent = readFileSync(join(this.#options.bundles, "rimrock-agent.mjs"));
      machine.open(start).end(agent).resume();
    });
  }

  async #serve(
    machine: Multiplexer<ToMachine, FromMachine>,
    request: FromMachine,
    connection: Duplex,
  ): Promise<void> {
    switch (request.type) {
      case "CONNECT_TO_MASTER":
        return joinSocket(connect({ ...TCP_OPTIONS, ...this.#options.master }), connection);
      case "PUBLISH": {
        const errno = await this.#ports.publish({ machine, to: request.port }, connection);
        return void connection.write(`${errno ?? ""}\n`);
      }
      default:
        unreachable(request);
    }
  }

  #record(changes: Partial<MachineRecord>): void {
    this.#recorded = { ...this.#recorded, ...changes };
    writeRecord(this.#options.dataDir, this.#recorded);
  }

  /** Counts a machine only once it has run, because a failed start leaves no data to lose. */
  #noteStarted(number: number): void {
    try {
      if (number > this.#recorded.machines) this.#record({ machines: number });
    } catch (error) {
      this.#options.report(`cannot write to ${this.#options.dataDir} (${errnoOf(error)})`);
    }
  }

  async #build(recipe: Recipe): Promise<string> {
    const { isTemporary } = this.#options;
    const image = isTemporary ? temporaryImage(this.#recorded.id) : recipe.image;
    if (isTemporary)
      this.#record({ images: recipe.isBaseMissing ? [image, recipe.base] : [image] });
    await buildImage({ ...recipe, image }, this.#options);
    // Docker refuses to remove an image that a running cluster uses.
    if (!isTemporary && recipe.outdated.length > 0) await docker("image", "rm", ...recipe.outdated);
    return image;
  }

  /** Chooses as an agent's router does, but on this computer. */
  async #openRouterPort(previous: number | undefined): Promise<number | undefined> {
    const { router } = this.#options;
    if (router === undefined) return undefined;
    const preferred = router === "DEFAULT" ? [previous, DEFAULT_ROUTER_PORT] : [previous];
    const ports = router === "DEFAULT" || router === 0 ? [...preferred, 0] : [router];
    let errno = "";
    for (const port of ports.filter((port) => port !== undefined)) {
      const opened = await this.#ports.keep(port);
      if (opened.ok) return opened.value;
      errno = opened.error;
    }
    throw new Error(`the router cannot listen on ${LOCAL_HOST} (${errno}): change --router`);
  }
}

/** Also the name of its volume. */
function containerName(cluster: string, number: number): string {
  return `rimrock-${cluster}-machine-${number}`;
}

/** Two folders with one ID would use the same volumes, each with its own idea of their content. */
function rejectCopy({ container, volume }: Inventory, own: Labels): void {
  // After a move, the old path may still lead to the folder, through a link or a mount.
  const inodeOf = ({ data }: Labels): string => {
    const { dev, ino } = statSync(data);
    return `${dev} ${ino}`;
  };
  const original = [...container, ...volume].find(
    (it) => it.cluster === own.cluster && hasFolder(it) && inodeOf(it) !== inodeOf(own),
  );
  if (original === undefined) return;
  throw new Error(
    `this data directory is a copy of ${original.data}, and would use its volumes: ` +
      "keep only one of the two, or choose a new directory with --data",
  );
}

/** A paused machine does not notice that its pipe has closed. */
async function endEarlierMachines({ container }: Inventory, own: Labels): Promise<void> {
  const earlier = container.filter(({ cluster }) => cluster === own.cluster);
  await removeContainers(earlier.map(({ name }) => name));
}

function warnOfLostVolumes(
  { volume }: Inventory,
  { id, machines }: MachineRecord,
  report: (line: string) => void,
): void {
  for (let number = 1; number <= machines; number++) {
    const name = containerName(id, number);
    if (volume.some((it) => it.name === name)) continue;
    report(
      `WARNING: Docker has no volume ${name}, so machine-${number} starts without its data. ` +
        "If the volume is in another Docker context, stop the cluster and switch to that context.",
    );
  }
}

/** Returns the subnet. It follows from the ID, so it stays the same if the network is pruned. */
async function ensureNetwork({ network }: Inventory, own: Labels): Promise<string> {
  const existing = network.find(({ cluster }) => cluster === own.cluster);
  if (existing !== undefined) return existing.subnet;
  const addresses = Object.values(networkInterfaces()).flatMap((list = []) => list);
  let error = "this computer uses its addresses";
  for (let tried = 0; tried < SUBNET_TRIES; tried++) {
    const subnet = `${RANGE}.${(Number.parseInt(own.cluster, 16) + tried) % 256}`;
    if (addresses.some(({ address }) => address.startsWith(`${subnet}.`))) continue;
    const labels = labelTexts({ ...own, subnet }).map((text) => `--label=${text}`);
    const name = `rimrock-${own.cluster}`;
    const created = await docker("network", "create", `--subnet=${subnet}.0/24`, ...labels, name);
    if (created.ok) return subnet;
    error = created.error;
  }
  throw new Error(`cannot create a Docker network in ${RANGE}.0.0/16: ${error}`);
}
