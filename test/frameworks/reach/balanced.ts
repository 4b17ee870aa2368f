/** A real cluster with a small HTTP service behind HAProxy, for the slow test and the benchmark. */
import { readFileSync, writeFileSync } from "node:fs";
import { Agent } from "node:http";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { SYSTEM_PATH } from "../../../agent/system/programs.ts";
import type { Changed } from "../../../worker/protocol/services/answers.ts";
import type { AppFile } from "../../../worker/protocol/services/app.ts";
import type { Services } from "../../../worker/sdk/services.ts";
import { newFolder, rimrock, type TestProcess } from "../../e2e/harness.ts";
import { unusedPort } from "../../support/unused-port.ts";
import { ask, type Question } from "./clients.ts";

/** It dies at once on SIGTERM, with requests in flight. It fails until the file GATE exists. */
const SERVER = `
const { GATE, VERSION, PORT0 } = process.env;
require("http").createServer(({ url }, response) => {
  if (url !== "/health" && !require("fs").existsSync(GATE)) response.statusCode = 503;
  setTimeout(() => response.end(VERSION), url === "/" ? 20 : 0);
}).listen(PORT0, "127.0.0.1");`;

export function webApp(options: {
  version: string;
  port: number;
  drainSeconds: number;
  gate?: string;
}): AppFile {
  const { version, port, drainSeconds, gate = "/" } = options;
  return {
    id: "/web",
    args: [process.execPath, "-e", SERVER],
    env: { VERSION: version, GATE: gate },
    instances: 3,
    cpus: 0.1,
    mem: 64,
    portDefinitions: [{ name: "http", port }],
    healthChecks: [
      { path: "/health", intervalSeconds: 1 },
      { protocol: "TCP", intervalSeconds: 1 },
    ],
    readinessChecks: [{ portName: "http", path: "/ready" }],
    rimrock: { drainSeconds },
  };
}

/** For `--resources`: ports that no other test's agent offers. */
export async function ownResources(): Promise<string> {
  const ports = await Promise.all(Array.from({ length: 8 }, unusedPort));
  return `cpus:4;mem:4096;ports:[${ports.map((port) => `${port}-${port}`).join()}]`;
}

/** Each reload starts a new HAProxy, which takes over the listening sockets of the last. */
export function startHaproxy(
  env: Readonly<Record<string, string>>,
): TestProcess & { configuration(): string } {
  const cwd = newFolder();
  writeFileSync(
    join(cwd, "own.cfg"),
    `global\n  stats socket ${cwd}/socket level admin expose-fd listeners\n`,
  );
  const reload = `haproxy -D -f own.cfg -f services.cfg -p pid $(test -e pid && echo -x ${cwd}/socket -sf $(cat pid))`;
  const flags = [
    "--haproxy",
    "--bind",
    "127.0.0.1",
    "--watch",
    "--file",
    "services.cfg",
    "--reload",
    reload,
  ];
  const started = rimrock(["service", "proxy", ...flags], {
    cwd,
    env: { ...env, PATH: SYSTEM_PATH },
  });
  return { ...started, configuration: () => readFileSync(join(cwd, "services.cfg"), "utf8") };
}

/** Throws unless the deployment succeeds. */
export async function finished(services: Services, { deployment }: Changed): Promise<void> {
  let last = deployment;
  for await (last of services.follow(deployment?.id ?? "", {
    signal: AbortSignal.timeout(120_000),
  }));
  if (last?.state !== "succeeded") throw new Error(`the deployment is ${JSON.stringify(last)}`);
}

const POST = { method: "POST" };

/** Clients that send one request after another; every second one keeps its connection. */
export class Load {
  /** How often each answer came. */
  readonly answers = new Map<string, number>();
  total = 0;
  slowestMs = 0;
  #isStopped = false;
  readonly #clients: readonly Promise<void>[];

  /** The default is POST, because HAProxy may repeat a GET, which would hide a loss. */
  constructor(port: number, clients: number, questionOf = (_turn: number): Question => POST) {
    this.#clients = Array.from({ length: clients }, (_, n) =>
      this.#run(port, new Agent({ keepAlive: n % 2 === 0 }), questionOf),
    );
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await Promise.all(this.#clients);
  }

  /** Also prints what went wrong. */
  countLost(): number {
    const lost = [...this.answers].filter(([answer]) => !answer.startsWith("200"));
    for (const [answer, count] of lost) console.error(`${count} times: ${answer}`);
    return lost.reduce((sum, [, count]) => sum + count, 0);
  }

  async #run(port: number, agent: Agent, questionOf: (turn: number) => Question): Promise<void> {
    for (let turn = 0; !this.#isStopped; turn++) {
      const startMs = performance.now();
      const answer = await ask(port, { agent, ...questionOf(turn) });
      this.slowestMs = Math.max(this.slowestMs, performance.now() - startMs);
      this.answers.set(answer, (this.answers.get(answer) ?? 0) + 1);
      this.total++;
      if (!answer.startsWith("200")) await sleep(10);
    }
    agent.destroy();
  }
}
