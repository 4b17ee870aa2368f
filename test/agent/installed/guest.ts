/**
 * Runs in the virtual machine, started by its systemd after each boot: the agent is installed as
 * the README says, and systemd does to it what it does to a service. One line for each rule.
 */
import { execFile } from "node:child_process";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { createServer, type IncomingMessage, request, type ServerResponse } from "node:http";
import { setTimeout as sleep } from "node:timers/promises";
import { digestOf } from "../../../agent/upgrade/installation.ts";
import { installScript } from "../../../worker/http/install-script.ts";
import { SERVICE_KEY, type ServiceEntry } from "../../../worker/protocol/link/endpoint-log.ts";
import { MIRRORED_PATH, pinned } from "../../support/node-mirror.ts";
import { FakeMaster } from "../host/fake-master.ts";
import { rules } from "./rules.ts";

/** Counts boots. */
const BOOTS = "/guest/boots";
const AGENT = "/guest/rimrock-agent.mjs";
const PORT = 8_080;
/** An emulated machine is slow. */
const PATIENCE_MS = 180_000;
/** Within a second, agents sync the data that only a machine crash could lose. */
const SETTLED_MS = 2_000;

export interface Machine {
  readonly master: FakeMaster;
  /** Returns a shell's stdout and stderr; throws with them if it fails. */
  readonly sh: (command: string) => Promise<string>;
  /** `curl | sh -s -- ...` */
  readonly install: (options: string) => Promise<string>;
  /** Another version is deployed, which ends with this code. Returns its digest. */
  readonly deploy: (code?: string) => string;
  readonly until: <T>(what: string, find: () => T | undefined) => Promise<T>;
}

const boot = existsSync(BOOTS) ? Number(readFileSync(BOOTS, "utf8")) + 1 : 1;
writeFileSync(BOOTS, String(boot));
const release = readFileSync("/guest/release.mjs", "utf8");
writeFileSync(AGENT, release);
const master = await new FakeMaster().start();
// The gateway gets a process of its own only once there is a service.
const service: ServiceEntry = { number: 1, role: "*", ports: [] };
master.endpoints = JSON.stringify([["/web", SERVICE_KEY, service]]);
await serve(PORT, master);

const machine: Machine = {
  master,
  sh,
  install: (options) =>
    sh(
      `curl -fsSL ${urlOf(PORT)}/agent/install | sh -s -- --node-mirror ${urlOf(PORT)}/node ${options}`,
    ),
  deploy: (code = "") => {
    writeFileSync(AGENT, `${release}${code}// ${Date.now()}\n`);
    return digestOf(readFileSync(AGENT));
  },
  until: (what, find) => master.until(what, find, PATIENCE_MS),
};
for (const { rule, inBoot, check } of rules) {
  if (inBoot !== boot) continue;
  const startMs = performance.now();
  let failure = "";
  try {
    await check(machine);
  } catch (cause) {
    failure = cause instanceof Error ? (cause.stack ?? cause.message) : String(cause);
    failure += `\n${await sh("journalctl -o cat -n 20 -u rimrock-agent.service || true")}`;
  }
  const ms = Math.round(performance.now() - startMs);
  console.log(`CHECK ${JSON.stringify({ rule, failure, ms })}`);
}
console.log(`BOOT ${boot} DONE`);
if (boot === 1 || boot === 3) {
  await sh("systemctl reboot");
} else {
  // The agent reported it as on disk, and nothing else syncs it for us.
  await sleep(SETTLED_MS);
  writeFileSync("/proc/sysrq-trigger", boot === 2 ? "b" : "o");
}
await sleep(PATIENCE_MS);

/** Asynchronous, because the command may send requests to this process. */
function sh(command: string): Promise<string> {
  return new Promise((resolve, reject) => {
    execFile("sh", ["-c", `exec 2>&1; ${command}`], (failure, said) => {
      if (failure === null) resolve(said);
      else reject(new Error(`${command}: ${said}`));
    });
  });
}

function urlOf(port: number): string {
  return `http://127.0.0.1:${port}/c/test`;
}

/** The control plane, as far as an installed agent sees it. */
function serve(port: number, { url }: FakeMaster): Promise<void> {
  const server = createServer((incoming, response) => {
    if (incoming.url?.endsWith("/agent/install")) {
      const digest = digestOf(readFileSync(AGENT));
      const script = installScript({ controlPlane: urlOf(port), digest });
      response.end(pinned(script, readFileSync("/guest/node.sha256", "utf8")));
    } else if (incoming.url?.endsWith(`/node${MIRRORED_PATH}`)) {
      response.end(readFileSync("/guest/node.tar.gz"));
    } else if (incoming.url?.endsWith("/agent/rimrock-agent.mjs")) {
      response.end(readFileSync(AGENT));
    } else if (incoming.url?.endsWith("/health")) {
      response.end();
    } else {
      passOn(new URL(url), incoming, response);
    }
  });
  return new Promise((resolve) => server.listen(port, "127.0.0.1", resolve));
}

function passOn({ port }: URL, incoming: IncomingMessage, response: ServerResponse): void {
  const { method, headers, url: path } = incoming;
  const outgoing = request({ port, host: "127.0.0.1", method, headers, path }, (answer) => {
    response.writeHead(answer.statusCode ?? 502, answer.headers);
    answer.pipe(response);
  });
  outgoing.on("error", () => response.destroy());
  response.on("close", () => outgoing.destroy());
  incoming.pipe(outgoing);
}
