/**
 * A local cluster: workerd with the control plane, the front door, and agents. All are children of
 * this process, restart when they die, and end with it.
 */

import type { ChildProcess } from "node:child_process";
import { randomUUID } from "node:crypto";
import { createServer } from "node:net";
import { hostname } from "node:os";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { isWhollyOpen } from "../../worker/api/realms.ts";
import { rootSecretNames } from "../../worker/protocol/deployment.ts";
import { OUTPUT_VARIABLES } from "../../worker/protocol/files/task-output.ts";
import type { Secret } from "../../worker/std/secret.ts";
import type { Bridge } from "../cli/database/bridge.ts";
import { REMOVED_BY_MASTER } from "../host/exit-codes.ts";
import { parseTrustedProxies } from "../host/http/trusted-proxies.ts";
import { outwardAddress } from "../machine-resources/machine.ts";
import { errnoOf } from "../system/files.ts";
import { type ControlPlane, startControlPlane, workerdPath } from "./control-plane.ts";
import { type DataFolder, openDataFolder } from "./data-folder.ts";
import { bridgeHistory } from "./history-bridge.ts";
import { collectGarbageSoon } from "./idle-collector.ts";
import { LOCAL_HOST, type LocalAgents, localAgentArguments } from "./local-agent.ts";
import { Machines } from "./machines/machines.ts";
import { type PortBlocks, reservePortBlocks } from "./port-blocks.ts";
import type { FromFrontDoor, ToFrontDoor } from "./proxy-process.ts";
import { KILLED_CODE } from "./restart.ts";
import { takeRootSecrets, writeAdminToken } from "./root-secret.ts";
import {
  cleanUpWard,
  identifyProcess,
  type ProcessIdentity,
  type ProcessOptions,
  type SupervisedProcess,
  superviseProcess,
  type Ward,
} from "./supervised-process.ts";
import {
  createTemporaryFolder,
  logTails,
  removeAbandonedFolders,
  removeTemporaryFolder,
} from "./temporary-folder.ts";

export interface ClusterOptions extends LocalAgents {
  /** 0: any free one. */
  readonly port: number;
  /** The front door's address; this machine only when absent. */
  readonly host?: string;
  readonly dataDir: string;
  /**
   * The cluster shares no port or storage with others, and `dataDir`, a `temporaryFolderPath()`,
   * exists only while it runs.
   */
  readonly isTemporary?: boolean;
  /** Each agent runs in a Docker container, as a machine of its own. */
  readonly docker?: boolean;
  /** Imitates the limits, latencies and interruptions of Cloudflare. */
  readonly strict?: boolean;
  /** The addresses or networks of reverse proxies, whose forwarding headers count. */
  readonly trustedProxies?: readonly string[];
  /**
   * Runs with the control plane's inner URL, before the front door lets any caller in. Returns a
   * join token if the agents need one.
   */
  readonly prepare?: (url: string) => Promise<Secret | undefined>;
  /** Cancels the build of the machines' image, so that the start fails. */
  readonly signal?: AbortSignal;
  /** Receives a line whenever a process dies. */
  readonly report: (line: string) => void;
}

export interface Cluster {
  readonly url: string;
  /** Resolves when an agent first exits with an error. It is restarted all the same. */
  readonly agentFailed: Promise<void>;
  /** How many agents have exited for good, because they were removed from the cluster. */
  readonly removedAgents: number;
  /** Ends everything, tasks included, within 2 s. Releasing container networks may take longer. */
  stop(): Promise<void>;
}

/** Enough for an agent to end its tasks. After that it is killed and its tasks are swept up. */
const AGENT_GRACE_MS = 1_200;
const FRONT_DOOR_GRACE_MS = 300;
/** The bundles of the Worker, the agent and the front door are next to this one. */
const BUNDLES = fileURLToPath(new URL(".", import.meta.url));

/** Resolves when the URL answers. On failure, throws and leaves nothing running. */
export async function startCluster(options: ClusterOptions): Promise<Cluster> {
  const proxies = parseTrustedProxies(options.trustedProxies ?? []);
  if (!proxies.ok) {
    const forms = "an IP address, or a network such as 10.0.0.0/8";
    throw new Error(`--trusted-proxy takes ${forms}, not "${proxies.error}"`);
  }
  // Without workerd, fail before any folder or process exists.
  workerdPath();
  const { dataDir, isTemporary, report } = options;
  if (isTemporary) {
    for (const name of [...LASTING_VARIABLES, ...rootSecretNames(Object.keys(process.env))])
      delete process.env[name];
    await removeAbandonedFolders(dirname(dataDir), report);
    createTemporaryFolder(dataDir);
  }
  let cluster: SupervisedCluster | undefined;
  try {
    cluster = new SupervisedCluster(options, await openDataFolder(dataDir));
    await cluster.start();
    return cluster;
  } catch (error) {
    if (isTemporary && !options.signal?.aborted) for (const line of logTails(dataDir)) report(line);
    if (cluster) await cluster.stop();
    else if (isTemporary) await removeTemporaryFolder(dataDir, report);
    throw error;
  }
}

/**
 * Ports above 1023 that no client on `fetch` connects to: agents, the command and browsers. The
 * kernel never picks them as free ports. Source: Fetch standard, "bad port".
 */
const REFUSED_PORTS: ReadonlySet<number | undefined> = new Set([
  1719, 1720, 1723, 2049, 3659, 4045, 4190, 5060, 5061, 6000, 6566, 6665, 6666, 6667, 6668, 6669,
  6679, 6697, 10080,
]);

/** These name a proxy in front of the cluster. The default is the front door's address. */
const ADDRESS_VARIABLES = ["RIMROCK_HOSTNAME", "RIMROCK_IP", "RIMROCK_PORT"];
/** Master variables that `rimrock start` passes through. */
const GIVEN_VARIABLES = [
  ...ADDRESS_VARIABLES,
  "RIMROCK_PRINCIPAL_LIMITS",
  "RIMROCK_HOOK_ALLOW",
  "RIMROCK_POLICY",
  "RIMROCK_ISOLATION",
  "RIMROCK_HISTORY_FLUSH_INTERVAL",
  "RIMROCK_HISTORY_RETENTION",
  "RIMROCK_PRICES",
  "RIMROCK_UPLOAD_LIMIT",
  "RIMROCK_OFFER_TIMEOUT",
  "RIMROCK_MAX_OFFER_BACKOFF",
  "RIMROCK_MIN_FAILOVER_TIMEOUT",
  "RIMROCK_MAX_OFFERS_PER_FRAMEWORK",
  "RIMROCK_DOMAIN",
  ...OUTPUT_VARIABLES,
  "RIMROCK_AGENT_PING_TIMEOUT",
  "RIMROCK_MAX_AGENT_PING_TIMEOUTS",
];

/** A temporary cluster ignores these: they name the storage and addresses of a lasting one. */
const LASTING_VARIABLES = [
  ...ADDRESS_VARIABLES,
  "DATABASE_URL",
  ...OUTPUT_VARIABLES,
  "RIMROCK_OUTPUT_KEY",
  "RIMROCK_AGENT_CONFIG",
  "RIMROCK_AGENT_JOIN",
  "RIMROCK_AGENT_DNS",
  "RIMROCK_AGENT_ROUTER",
];

function givenVariables(environment: NodeJS.ProcessEnv): Readonly<Record<string, string>> {
  const given = GIVEN_VARIABLES.map((name) => [name, environment[name] ?? ""] as const);
  return Object.fromEntries(given.filter(([, value]) => value !== ""));
}

/** What ends an agent's tasks if it cannot. */
type CleanUp = Pick<Ward, "sweep" | "container">;

class SupervisedCluster implements Cluster {
  readonly #options: ClusterOptions;
  readonly #folder: DataFolder;
  url = "";
  #port = 0;
  #controlPlane: ControlPlane | undefined;
  #bridge: Bridge | undefined;
  #upstreamPort: number | undefined;
  /** Authenticates the front door to the Worker. */
  readonly #frontDoorKey = randomUUID();
  #frontDoor: SupervisedProcess | undefined;
  #frontDoorChild: ChildProcess | undefined;
  #agents: { readonly process: SupervisedProcess; readonly cleanUp: CleanUp }[] = [];
  #machines: Machines | undefined;
  #portBlocks: PortBlocks | undefined;
  #onAgentFailed = (): void => {};
  readonly agentFailed = new Promise<void>((resolve) => {
    this.#onAgentFailed = resolve;
  });
  removedAgents = 0;
  #build: ProcessIdentity | undefined;
  #isPrepared = false;
  #stopping = false;

  constructor(options: ClusterOptions, folder: DataFolder) {
    this.#options = options;
    this.#folder = folder;
  }

  async start(): Promise<void> {
    const { host = LOCAL_HOST, port, router, dataDir, prepare, agents, docker } = this.#options;
    if (agents > 0) this.#folder.checkAgentKind(docker ? "MACHINES" : "PROCESSES");
    this.#port = port;
    await checkPort(host, port, "--port");
    if (typeof router === "number") await checkPort(LOCAL_HOST, router, "--router");
    if (this.#options.isTemporary && !docker) this.#portBlocks = await reservePortBlocks(agents);
    const { RIMROCK_OUTPUT_KEY = "" } = process.env;
    // Neither agents nor their tasks may inherit it.
    delete process.env.RIMROCK_OUTPUT_KEY;
    const secrets = takeRootSecrets(dataDir, process.env);
    this.#bridge = await bridgeHistory(process.env, this.#options.report);
    const listening = this.#startFrontDoor(host);
    // The proxy picks a free port by listening on it, so that no other process can take it first.
    if (port === 0) await listening;
    const address = clusterAddress(host, this.#port);
    this.url = address.url;
    if (docker && agents > 0) this.#machines = this.#newMachines();
    const machinesPrepared = Promise.resolve(this.#machines?.prepare());
    // Let all settle: a half-started process could not be stopped.
    const starts = await Promise.allSettled([
      listening,
      machinesPrepared.then(() => prepare === undefined && this.#open(undefined)),
      this.#startControlPlane(address, { ...secrets, RIMROCK_OUTPUT_KEY }),
      writeAdminToken(dataDir, secrets),
    ]);
    for (const start of starts) if (start.status === "rejected") throw start.reason;
    if (prepare !== undefined)
      this.#open(await prepare(`http://${LOCAL_HOST}:${this.#upstreamPort}`));
  }

  #newMachines(): Machines {
    const host = new URL(this.url).hostname.replace(/^\[|\]$/g, "");
    return new Machines({
      ...this.#options,
      bundles: BUNDLES,
      master: { host, port: this.#port },
      logFile: this.#folder.logFile("image"),
      onBuild: (child) => {
        this.#build = child.pid === undefined ? undefined : identifyProcess(child.pid);
        this.#publishProcesses();
        child.once("exit", () => {
          this.#build = undefined;
        });
      },
    });
  }

  /** Lets callers through the front door, and starts the agents. */
  #open(joinToken: Secret | undefined): void {
    this.#isPrepared = true;
    this.#publishUpstream();
    for (let number = 1; number <= this.#options.agents; number++)
      this.#startAgent(number, joinToken);
  }

  async stop(): Promise<void> {
    this.#stopping = true;
    this.#sendToFrontDoor({ kind: "WARDS", wards: [] });
    await Promise.all(
      this.#agents.map(async ({ process, cleanUp }) => {
        const endedItself = await process.stop(AGENT_GRACE_MS);
        if (!endedItself) await cleanUpWard({ name: process.name, ...cleanUp });
      }),
    );
    this.#machines?.close();
    this.#sendToFrontDoor({ kind: "DISMISSED" });
    await Promise.all([this.#frontDoor?.stop(FRONT_DOOR_GRACE_MS), this.#controlPlane?.stop()]);
    this.#bridge?.close();
    this.#folder.release();
    const { isTemporary, dataDir, report } = this.#options;
    if (isTemporary) await removeTemporaryFolder(dataDir, report);
    this.#portBlocks?.release();
  }

  async #startControlPlane(
    address: ClusterAddress,
    secrets: Readonly<Record<string, string>>,
  ): Promise<void> {
    const { openRealms } = this.#options;
    const logFile = this.#folder.logFile("control-plane");
    const isGuessed = address.isAny && !ADDRESS_VARIABLES.some((name) => process.env[name]);
    try {
      this.#controlPlane = await startControlPlane({
        miniflareScript: join(BUNDLES, "miniflare/index.cjs"),
        script: join(BUNDLES, "worker.mjs"),
        strictScript: this.#options.strict ? join(BUNDLES, "strict-worker.mjs") : undefined,
        agentScript: join(BUNDLES, "rimrock-agent.mjs"),
        folder: this.#folder.controlPlane,
        scratchFolder: this.#options.isTemporary ? this.#folder.controlPlane : undefined,
        variables: {
          RIMROCK_HOSTNAME: address.hostname,
          RIMROCK_IP: address.ip,
          RIMROCK_PORT: String(this.#port),
          ...(isGuessed && { RIMROCK_ADDRESS_GUESSED: "yes" }),
          RIMROCK_OPEN: isWhollyOpen(openRealms) ? "yes" : openRealms.join(","),
          ...(this.#bridge && { DATABASE_URL: this.#bridge.url.reveal() }),
          ...(this.#options.strict && { RIMROCK_PLAN: process.env.RIMROCK_PLAN ?? "" }),
          RIMROCK_FRONT_DOOR_KEY: this.#frontDoorKey,
          ...secrets,
          ...givenVariables(process.env),
        },
        logFile,
        report: this.#options.report,
        onStart: (port) => {
          this.#upstreamPort = port;
          this.#publishUpstream();
          this.#publishProcesses();
          collectGarbageSoon();
        },
      });
      this.#publishProcesses();
    } catch (error) {
      const why = error instanceof Error ? error.message : String(error);
      throw new Error(`the control plane did not start (${why})${this.#seeLog(logFile)}`);
    }
  }

  /** Resolves when it listens for the first time. */
  #startFrontDoor(host: string): Promise<void> {
    const logFile = this.#folder.logFile("front-door");
    return new Promise((resolve, reject) => {
      const onMessage = (message: FromFrontDoor): void => {
        if (message.kind === "LISTENING") {
          this.#port = message.port;
          resolve();
        } else reject(listenError(host, this.#port, message.errno, "--port"));
      };
      this.#frontDoor = superviseProcess({
        name: "front-door",
        argv: [
          join(BUNDLES, "front-door.mjs"),
          ...(this.#options.strict ? ["--strict"] : []),
          ...(this.#options.isTemporary ? [`--temporary=${this.#options.dataDir}`] : []),
          ...(this.#options.trustedProxies ?? []).map((text) => `--trusted-proxy=${text}`),
        ],
        lifeline: "IPC",
        logFile,
        report: this.#options.report,
        onStart: (child) => {
          this.#frontDoorChild = child;
          // The other end of this channel is our own front door.
          child.on("message", (message) => onMessage(message as FromFrontDoor));
          child.once("exit", (code, signal) => {
            const why = signal ?? `exit code ${code}`;
            reject(new Error(`the local proxy did not start (${why})${this.#seeLog(logFile)}`));
          });
          this.#sendToFrontDoor({ kind: "LISTEN", host, port: this.#port });
          this.#publishUpstream();
          this.#publishProcesses();
        },
      });
      this.#publishProcesses();
    });
  }

  #startAgent(number: number, joinToken: Secret | undefined): void {
    // Agents that joined earlier leave its uses unspent, so keep it off the command line.
    const variables = joinToken && { RIMROCK_AGENT_JOIN: joinToken.reveal() };
    if (this.#machines !== undefined) {
      const { container, attach, ...machine } = this.#machines.machine(number, variables);
      const options = { ...machine, program: "docker", lifeline: "PIPES" } as const;
      this.#supervise(options, { container }, attach);
      return;
    }
    const workDirectory = this.#folder.agent(number);
    const own = { workDirectory, number, ports: this.#portBlocks?.agents[number - 1] };
    const argv = [
      join(BUNDLES, "rimrock-agent.mjs"),
      ...localAgentArguments({ ...this.#options, masterUrl: this.url, ...own }),
    ];
    const name = `agent-${number}`;
    this.#supervise({ name, argv, variables, lifeline: "STDIN" }, { sweep: argv });
  }

  #supervise(
    agent: Omit<ProcessOptions, "logFile" | "report" | "onStart">,
    cleanUp: CleanUp,
    onStart?: ProcessOptions["onStart"],
  ): void {
    const process = superviseProcess({
      ...agent,
      logFile: this.#folder.logFile(agent.name),
      report: this.#options.report,
      onStart: (child) => {
        child.once("exit", (code) => {
          if (code === REMOVED_BY_MASTER) this.#noteRemoved(cleanUp);
          else if (code && code !== KILLED_CODE) this.#onAgentFailed();
          this.#publishProcesses();
        });
        onStart?.(child);
        this.#publishProcesses();
      },
    });
    this.#agents.push({ process, cleanUp });
    this.#publishProcesses();
  }

  #noteRemoved({ container }: CleanUp): void {
    this.removedAgents++;
    if (container === undefined || this.#options.isTemporary) return;
    this.#options.report(
      "After maintenance, bring the machine up and restart the cluster. If it is gone for good, " +
        `you can delete its data to get an empty one at the next start: docker volume rm ${container}`,
    );
  }

  /** A temporary cluster's logs are reported instead, because they are about to be removed. */
  #seeLog(logFile: string): string {
    return this.#options.isTemporary ? "" : `: see ${logFile}`;
  }

  #publishUpstream(): void {
    const port = this.#upstreamPort;
    if (port === undefined || !this.#isPrepared) return;
    this.#sendToFrontDoor({ kind: "UPSTREAM", port, key: this.#frontDoorKey });
  }

  /** Publishes the current children, for clean-up after the supervisor's death. */
  #publishProcesses(): void {
    if (this.#stopping) return;
    const wards: Ward[] = [
      { name: "control-plane", identity: this.#controlPlane?.identity() },
      ...(this.#build ? [{ name: "docker-build", identity: this.#build }] : []),
      ...this.#agents.map(({ process: { name, identity }, cleanUp }) => ({
        name,
        identity: identity(),
        ...cleanUp,
      })),
    ];
    this.#sendToFrontDoor({ kind: "WARDS", wards });
    const all = [...wards, { name: "front-door", identity: this.#frontDoor?.identity() }];
    const children = all.flatMap(({ name, identity }) => (identity ? [{ name, ...identity }] : []));
    this.#folder.writeProcesses(children);
  }

  #sendToFrontDoor(message: ToFrontDoor): void {
    // A dead front door gets every message again when it restarts.
    if (this.#frontDoorChild?.connected) this.#frontDoorChild.send(message, () => {});
  }
}

async function checkPort(host: string, port: number, flag: string): Promise<void> {
  if (port === 0) return;
  if (REFUSED_PORTS.has(port)) {
    const why = "is reserved for another protocol, so browsers and fetch() block it";
    throw new Error(`port ${port} ${why}; choose another with ${flag}`);
  }
  const probe = createServer();
  await new Promise<void>((resolve, reject) => {
    probe.once("error", (error) => reject(listenError(host, port, errnoOf(error), flag)));
    probe.listen({ host, port }, () => probe.close(() => resolve()));
  });
}

function listenError(host: string, port: number, errno: string, flag: string): Error {
  const flags = flag === "--port" ? "--host or --port" : flag;
  return new Error(
    errno === "EADDRINUSE"
      ? `port ${port} of ${host} is already in use: choose another with ${flag} (0 picks a free port)`
      : `cannot listen on ${host}:${port} (${errno}): choose another address with ${flags}`,
  );
}

interface ClusterAddress {
  /** For processes on this machine. */
  readonly url: string;
  /** In MasterInfo and in redirects. */
  readonly hostname: string;
  /** IPv4. */
  readonly ip: string;
  /** The front door listens on every address, so `hostname` and `ip` are only guesses. */
  readonly isAny: boolean;
}

/** `host`: what the front door listens on. */
function clusterAddress(host: string, port: number): ClusterAddress {
  if (host === "0.0.0.0" || host === "::") {
    const url = `http://${LOCAL_HOST}:${port}`;
    return { url, hostname: hostname(), ip: outwardAddress(), isAny: true };
  }
  const name = host.includes(":") ? `[${host}]` : host;
  const ip = /^[\d.]+$/.test(host) ? host : host === "localhost" ? LOCAL_HOST : outwardAddress();
  return { url: `http://${name}:${port}`, hostname: name, ip, isAny: false };
}
