/**
 * What an operator is told about real faults. RIMROCK_FAULTS is a pattern that selects some. With
 * `--quick`, a fault ends as soon as `status` and an alert have reported it. With
 * RIMROCK_FULL=yes, another team's batch work keeps the cluster full.
 */

import { setTimeout as sleep } from "node:timers/promises";
import { describeEvent } from "../../../worker/protocol/records/event-text.ts";
import type { Concern } from "../../../worker/sdk/attention/concerns.ts";
import { deploy, ROUTER_PORT } from "../../network/services.ts";
import { isFull, QUEUE_COMMAND, startQueue } from "../../support/endless-queue.ts";
import {
  advisedCommands,
  CLEAR_WITHIN_MS,
  judgeFault,
  judgeHarmless,
  openAlerts,
  TOLD_WITHIN_MS,
} from "../../support/operator-judge.ts";
import { requirement } from "../../support/require.ts";
import type { Benchmark, Measured } from "../figure.ts";
import { unseenFaultsOf } from "./unseen-faults.ts";
import { BOX_PORT, FLAGS, WatchedShop } from "./watched-shop.ts";

/** Takes the router's port as soon as it is free. */
const SQUATTER = `const server = net.createServer((socket) => socket.destroy());
const listen = () => server.listen(${ROUTER_PORT}, "0.0.0.0");
server.on("error", () => setTimeout(listen, 5)); listen();
setInterval(() => fs.existsSync("${FLAGS}squat") || process.exit(), 200)`;

export interface Fault {
  readonly cause: RegExp;
  /** What it changes stays, so such faults come last. */
  prepare?(): unknown;
  inflict(): unknown;
  /** Omitted if the advice of `status` must repair it. */
  repair?(): unknown;
  /** How much later than usual the calls are known to have failed for 90 s. */
  readonly laterMs?: number;
  /** No call fails, but exactly one alert must be sent. */
  readonly isUnseen?: boolean;
}

const QUEUE = { kind: "runs", role: "lab", cpus: 0.5, command: QUEUE_COMMAND } as const;

function faultsOf(shop: WatchedShop): Record<string, Fault> {
  const { bed } = shop;
  const [db, web, box] = bed.nodes;
  const flag = (node, name) => ({
    inflict: () => shop.setFlag(node, name, "on"),
    repair: () => shop.setFlag(node, name, "off"),
  });
  const scripts = (node, inflict, repair) => ({
    inflict: () => node.sh(inflict),
    repair: () => node.sh(repair),
  });
  const drop = (node, match) => {
    const rules = (flag) =>
      `for chain in PREROUTING OUTPUT; do iptables -t raw ${flag} $chain ${match} -j DROP; done`;
    return scripts(node, rules("-I"), rules("-D"));
  };
  const power = (node) => ({ inflict: () => node.powerOff(), repair: () => bed.powerOn(node) });
  const signalDb = (signal) => `kill -${signal} $(pgrep -x /shop/db)`;
  const docker = (verb) => `curl -sf --unix-socket /run/docker.sock -X POST http://d/containers/$(
    curl -sf --unix-socket /run/docker.sock http://d/containers/json | cut -d'"' -f4)/${verb}`;
  const signalDocker = (signal) => `kill -${signal} $(cat /run/docker.pid)`;
  const filler = `${bed.diskOf(box)}/filler`;
  const tunnels = "-p udp --dport 51837";
  return {
    "errors with a passing health check": { cause: /shop\/web.*5xx/s, ...flag(web, "errors") },
    "hanging requests": { cause: /shop\/web.*no response/s, ...flag(web, "hang") },
    "failing health check": { cause: /shop\/web.*health/s, ...flag(web, "unhealthy") },
    "crash each minute": { cause: /shop\/web.*status 8/s, laterMs: 90_000, ...flag(web, "flaky") },
    "stopped database": {
      cause: /shop\/db, which is stopped/,
      inflict: () => bed.sh("rimrock service stop /shop/db"),
    },
    "crashing database": { cause: /shop\/db.*status 7/s, ...flag(db, "crash") },
    "paused database": {
      cause: /shop\/db.*paused/s,
      ...scripts(db, signalDb("STOP"), signalDb("CONT")),
    },
    "paused container": {
      cause: /box.*paused/s,
      ...scripts(box, docker("pause"), docker("unpause")),
    },
    "dead Docker": {
      cause: /node3.*Docker/s,
      // Docker gives its containers this long to exit.
      laterMs: 10_000,
      inflict: () => box.sh(signalDocker("TERM")),
      repair: () => shop.startDocker(),
    },
    "full disk": {
      cause: /node3.*(disk|space)/s,
      ...scripts(box, `cat /dev/zero >${filler} || ${docker("kill")}`, `rm ${filler}`),
    },
    "blocked host port": {
      cause: RegExp(`box.*${BOX_PORT}`, "s"),
      ...drop(box, `-p tcp --dport ${BOX_PORT}`),
    },
    "broken link": { cause: /node[12] and node[12] cannot reach/, ...drop(db, tunnels) },
    "cut-off router": { cause: /router on node3 cannot reach node2/, ...drop(box, tunnels) },
    "router without WireGuard": {
      cause: /router on node3 cannot reach node2.*WireGuard/,
      inflict: () => shop.restartAgent(box, "ip link del rimrock-wg; mv /usr/bin/wg /run/wg"),
      repair: () => shop.restartAgent(box, "mv /run/wg /usr/bin/wg"),
    },
    "router without its port": {
      cause: RegExp(`node3 has lost a port.*${ROUTER_PORT}`, "s"),
      inflict() {
        shop.setFlag(box, "squat", "on");
        box.start([process.execPath, "-e", SQUATTER]);
        return box.sh(
          `sleep 2; kill -KILL $(ss -Hltnp sport = :${ROUTER_PORT} | grep -oP 'pid=\\K\\d+')`,
        );
      },
      repair: () => shop.setFlag(box, "squat", "off"),
    },
    ...unseenFaultsOf(shop),
    "broken update of the database": {
      cause: /shop\/db.*status 9/s,
      inflict: () => bed.operator.services.deploy(shop.db({}, "process.exit(9)")),
      repair: () => bed.operator.services.deploy(shop.db(), { force: true }),
    },
    "crash without an agent": {
      cause: /node1/,
      inflict: () => bed.killAgent(db).then(() => db.sh(signalDb("KILL"))),
      repair: () => bed.startAgent(db),
    },
    "dead database machine": { cause: /node1/, ...power(db) },
    "dead web machine": { cause: /node2/, ...power(web) },
    "Caddy killed repeatedly": {
      cause: /ingress/,
      prepare: () => shop.enableCaddy(),
      inflict: () => {
        shop.setFlag(web, "kill", "on");
        const kill = "kill -KILL $(pgrep -x caddy) 2>/dev/null";
        web.start(["sh", "-c", `while test -e ${FLAGS}kill; do ${kill}; sleep 0.5; done`]);
      },
      repair: () => shop.setFlag(web, "kill", "off"),
    },
    "drain that strands the database": {
      cause: /shop\/db.*node1.*drained/s,
      prepare: () => deploy(bed, shop.db({ constraints: [] })),
      inflict: () => bed.sh("rimrock agent drain node1 --yes --deadline 10s"),
    },
  };
}

function routineOf(shop: WatchedShop) {
  const { bed } = shop;
  return {
    "rolling update": () => deploy(bed, shop.web({ env: { VERSION: "2" } })),
    "harmless drain": async () => {
      // The app may run on node3 from now on, but stays on node2 until the drain.
      await bed.sh("rimrock agent deactivate node3");
      await deploy(bed, shop.web({ constraints: [["hostname", "UNLIKE", "node1"]] }));
      await bed.sh(`rimrock agent reactivate node3
        rimrock agent drain node2 --yes --timeout 2m; rimrock agent reactivate node2`);
      await deploy(bed, shop.web());
    },
    "one client on a broken URL": () =>
      bed.sh(`for second in $(seq 90); do for twice in 1 2; do
        curl -s -m 3 -H 'Host: shop.test' ${bed.nodes[1].address}:${ROUTER_PORT}/broken; sleep 0.5; done; done`),
    "drained machine switched off": () => shop.parkNode3(100),
    "ten busy minutes": () => shop.keepBusy(600),
    "restart of the agents": async () => {
      for (const node of bed.nodes) await shop.restartAgent(node);
    },
    "restart of the control plane": () =>
      bed.stopControlPlane().then(() => bed.startControlPlane()),
  };
}

export const operatorView: Benchmark = {
  name: "unattended/operator",
  onlyByName: true,
  async measure({ quick }) {
    const unmet = (["wireguard", "docker", "proxies", "openssl"] as const)
      .map(requirement)
      .find((it) => it.missing);
    if (unmet) throw new Error(unmet.title("unattended"));
    const chosen = RegExp(process.env.RIMROCK_FAULTS ?? "");
    const shop = new WatchedShop();
    const [measured, complaints]: [Measured[], string[]] = [[], []];
    const note = (name: string, found: readonly string[], facts: object = {}): void => {
      console.error([`${name}: ${JSON.stringify(facts)}`, ...found].join("\n    "));
      complaints.push(...found);
    };
    try {
      await shop.open();
      if (isFull(false)) await startQueue(shop.bed, QUEUE);
      await untilClear(shop, Date.now());
      for (const [name, fault] of Object.entries(faultsOf(shop))) {
        if (!chosen.test(name)) continue;
        const { complaints: found, isLasting, ...times } = await tryFault(shop, fault, quick);
        note(
          name,
          isLasting || quick || fault.isUnseen ? found : [...found, "Calls did not fail for 90 s."],
          times,
        );
        const figure = {
          name: `${name}: until the alert`,
          unit: "ms",
          budget: { atMost: TOLD_WITHIN_MS + (fault.laterMs ?? 0) },
        } as const;
        const { alertMs = Infinity, statusMs = Infinity, clearMs = Infinity } = times;
        measured.push({ figure, samples: [alertMs], facts: { statusMs, clearMs } });
      }
      for (const [name, act] of Object.entries(routineOf(shop))) {
        if (!chosen.test(name)) continue;
        const fromMs = Date.now();
        await act();
        // Longer than any symptom takes to become an alert.
        await sleep(TOLD_WITHIN_MS);
        const observed = shop.observedSince(fromMs);
        const failedCalls = observed.calls.filter(({ ok }) => !ok).length;
        note(name, judgeHarmless(observed), { failedCalls, of: observed.calls.length });
      }
      const budget = { atMost: 0 };
      return [
        ...measured,
        {
          figure: { name: "complaints of the judge", unit: "times", budget },
          samples: [complaints.length],
        },
        {
          figure: { name: "acknowledged rows lost", unit: "rows", budget },
          samples: [await shop.lostRows()],
          facts: { of: shop.acknowledged.length },
        },
      ];
    } finally {
      await shop.close();
    }
  },
};

async function tryFault(shop: WatchedShop, fault: Fault, quick: boolean | undefined) {
  const { cause, laterMs = 0 } = fault;
  await fault.prepare?.();
  const inflictedMs = Date.now();
  const observed = () => shop.observedSince(inflictedMs);
  const judged = (repairedMs) => judgeFault({ cause, inflictedMs, repairedMs }, observed());
  await fault.inflict();
  for (const endMs = Date.now() + TOLD_WITHIN_MS + laterMs + 15_000; Date.now() < endMs;) {
    await sleep(1_000);
    const { statusMs, alertMs } = judged(Infinity);
    if (quick && statusMs !== undefined && alertMs !== undefined) break;
  }
  const concerns = observed().samples.at(-1)?.concerns ?? [];
  for (const it of concerns) console.error(`  status: ${JSON.stringify(it)}`);
  const repairedMs = Date.now();
  const failures = await followAdvice(shop, concerns[0]);
  await fault.repair?.();
  await untilClear(shop, inflictedMs);
  for (const event of observed().alerts) console.error(`  ${event.type}: ${describeEvent(event)}`);
  const judgment = judged(repairedMs);
  const types = observed().alerts.map(({ type }) => type);
  if (fault.isUnseen && (types.length !== 2 || judgment.statusMs === undefined))
    failures.push(`Expected a line in status, one alert and its end, but got: ${types}.`);
  return { ...judgment, complaints: [...judgment.complaints, ...failures] };
}

/** Runs the commands without placeholders as printed. Returns their errors. */
async function followAdvice({ bed }: WatchedShop, concern: Concern | undefined): Promise<string[]> {
  if (concern === undefined) return [];
  // Every machine returns here, so the advice for one that is lost for good does not apply.
  const advice = concern.why.replace(/If the machine is permanently down.*/s, "");
  const failures: string[] = [];
  for (const command of new Set([concern.command.join(" "), ...advisedCommands(advice)])) {
    if (/\b[A-Z]{2,}\b/.test(command)) continue;
    console.error(`  runs: rimrock ${command}`);
    await bed.sh(`timeout 120 rimrock ${command}`).catch((error) => failures.push(String(error)));
  }
  return failures;
}

/** Gives up once the judge would complain. */
async function untilClear(shop: WatchedShop, fromMs: number): Promise<void> {
  for (const endMs = Date.now() + CLEAR_WITHIN_MS; Date.now() < endMs; await sleep(1_000)) {
    const { calls, samples, alerts } = shop.observedSince(fromMs);
    const isClean = samples.at(-1)?.concerns.length === 0 && openAlerts(alerts).length === 0;
    if (isClean && calls.at(-1)?.ok) return;
  }
}
