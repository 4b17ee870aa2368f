/** A fresh cluster with one agent like the recorded one. */
import type { ChildProcess } from "node:child_process";
import { join } from "node:path";
import {
  endEverything,
  freePort,
  newFolder,
  startAgent,
  startCluster,
  type TestProcess,
  until,
} from "../../e2e/harness.ts";

const RESOURCES = "cpus:4;mem:4096;disk:10000;ports:[31000-32000]";
const ATTRIBUTES = "rack:r1;zone:z1";

/** The non-default settings of the recorded masters, by family (golden/INDEX.md). */
const RECORDED_WITH: { readonly [family: string]: Readonly<Record<string, string>> | undefined } = {
  H: {
    RIMROCK_AGENT_PING_TIMEOUT: "1secs",
    RIMROCK_MAX_AGENT_PING_TIMEOUTS: "2",
    RIMROCK_OFFER_TIMEOUT: "4secs",
  },
};

/** Recorded masters had no offer timeout unless their family sets one. */
const RECORDED_WITH_ALL = { RIMROCK_OFFER_TIMEOUT: "none" };

type HeaderValues = Readonly<Record<string, string>>;

/** Family I was recorded with the two files beside the recordings' folder, and mostly as p1. */
function accessOf(
  families: readonly string[],
  folder: string,
): { args: string[]; headers: HeaderValues } {
  if (!families.includes("I")) return { args: [], headers: {} };
  const args = [
    ...["credentials", "acls"].map((name) => `--${name}=${join(folder, "..", `${name}.json`)}`),
    ...["frameworks", "readwrite", "readonly"].map((realm) => `--authenticate_http_${realm}`),
  ];
  return { args, headers: { Authorization: `Basic ${btoa("p1:s1")}` } };
}

export interface LiveAgent {
  readonly id: string;
  readonly port: number;
}

export class LiveCluster {
  readonly port: number;
  readonly masterId: string;
  /** For the replay's own calls. */
  readonly headers: HeaderValues;
  agent: LiveAgent;
  readonly #url: string;
  readonly #workDir: string;
  #process: TestProcess;

  private constructor(
    { url, headers }: Master,
    masterId: string,
    agent: LiveAgent,
    started: StartedAgent,
  ) {
    this.headers = headers;
    this.#url = url;
    this.port = Number(new URL(url).port);
    this.masterId = masterId;
    this.agent = agent;
    this.#workDir = started.workDir;
    this.#process = started.process;
  }

  /** Starts a cluster like the one that the families were recorded with. */
  static async start(families: readonly string[], folder: string): Promise<LiveCluster> {
    const given = families.map((family) => RECORDED_WITH[family]).find((env) => env);
    const env = { ...RECORDED_WITH_ALL, ...given };
    const { args, headers } = accessOf(families, folder);
    const { url } = await startCluster({ agents: 0, env, args });
    const master = { url, headers };
    const workDir = newFolder();
    const port = await freePort();
    const process = startGoldenAgent(url, workDir, port);
    const agent = await until(() => firstAgent(master), {
      what: () => `the agent has joined: ${process.out.concat(process.err).join("\n")}`,
    });
    const { id } = (await read(master, "/state")) as { id: string };
    return new LiveCluster(master, id, { id: agent, port }, { workDir, process });
  }

  /** What the recorder did to the agent's process. */
  async act(action: string): Promise<void> {
    const child: ChildProcess = this.#process.child;
    if (action === "stop agent") child.kill("SIGSTOP");
    else if (action === "continue agent") child.kill("SIGCONT");
    else if (action === "kill agent") child.kill("SIGKILL");
    else if (action === "start agent") {
      this.#process = startGoldenAgent(this.#url, this.#workDir, this.agent.port);
    } else if (action === "await the agent's loss") await this.#awaitAgent({ isActive: false });
    else if (action === "await the agent's return") await this.#awaitAgent({ isActive: true });
    else if (action.startsWith("call ")) await this.#call(action.slice("call ".length));
    else throw new Error(`nobody knows how to ${action}`);
  }

  async #call(text: string): Promise<void> {
    const response = await fetch(`${this.#url}/api/v1`, {
      method: "POST",
      headers: { ...this.headers, "Content-Type": "application/json" },
      body: text.replaceAll("$agent", this.agent.id),
    });
    if (!response.ok) throw new Error(`${text}: ${response.status} ${await response.text()}`);
  }

  /** It takes as long as the master's flags say. */
  async #awaitAgent({ isActive }: { isActive: boolean }): Promise<void> {
    const master = { url: this.#url, headers: this.headers };
    await until(async () => ((await firstAgent(master)) !== undefined) === isActive, {
      what: () => `the agent is ${isActive ? "active" : "lost"}`,
      withinMs: 120_000,
    });
  }

  async end(): Promise<void> {
    await endEverything();
  }
}

interface Master {
  readonly url: string;
  readonly headers: HeaderValues;
}

interface StartedAgent {
  readonly workDir: string;
  readonly process: TestProcess;
}

function startGoldenAgent(url: string, workDir: string, port: number): TestProcess {
  // An agent reports its master's name as configured, which was "localhost" in the recordings.
  return startAgent(url.replace("127.0.0.1", "localhost"), join(workDir, "agent"), [
    ...["--resources", RESOURCES, "--attributes", ATTRIBUTES],
    ...["--hostname", "localhost", "--ip", "127.0.0.1", "--port", String(port)],
    ...["--containerizer", "process", "--insecure-local"],
  ]);
}

async function firstAgent(master: Master): Promise<string | undefined> {
  const { slaves } = (await read(master, "/slaves")) as {
    slaves: { id: string; active: boolean }[];
  };
  return slaves.find(({ active }) => active)?.id;
}

async function read({ url, headers }: Master, path: string): Promise<unknown> {
  const response = await fetch(`${url}${path}`, { headers });
  return response.json();
}
