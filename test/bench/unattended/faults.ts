/** Each fault breaks something, and measures the recovery. None issues an operator's command. */
import { setTimeout as sleep } from "node:timers/promises";
import { jobOf } from "../../../worker/protocol/jobs/framework.ts";
import { runOf } from "../../../worker/protocol/runs/run-tasks.ts";
import type { Prng } from "../../../worker/std/prng.ts";
import { says } from "../../e2e/harness.ts";
import { QUEUE_NAME } from "../../support/endless-queue.ts";
import type { Figure } from "../figure.ts";
import { BATCH, type Site } from "./site.ts";

const within = (name: string, seconds?: number): Figure => ({
  name,
  unit: "ms",
  budget: seconds === undefined ? undefined : { atMost: seconds * 1_000 },
});

export const RECOVERIES = {
  crash: within("an instance crashes without the control plane: until it serves", 10),
  reboot: within("a reboot without the control plane: from the agent's start until it serves", 30),
  firewall: within("the firewall is reloaded: until the published port works", 30),
  uplink: within("the uplink returns: until a task has run on every machine", 15),
  outage: within("the uplink returns after 100 s: until a task has run on every machine", 15),
  dead: within("a machine dies: until its array and job have finished elsewhere"),
};

export interface Trial {
  readonly site: Site;
  readonly random: Prng;
  readonly requests: { sent: number; lost: number };
  /** Waits until `holds`, and records the time since `fromMs`. */
  recover(
    what: keyof typeof RECOVERIES,
    holds: () => Promise<boolean>,
    fromMs?: number,
  ): Promise<void>;
}

/** With how many of the 100 faults are of each kind. Those that take minutes are rare. */
export const FAULTS: readonly (readonly [string, number, (trial: Trial) => Promise<void>])[] = [
  ["web crash", 14, (trial) => offline(trial, "uplink", crashWeb)],
  ["database crash", 8, (trial) => offline(trial, "uplink", crashDatabase)],
  ["reboot", 10, (trial) => offline(trial, "uplink", reboot)],
  ["agent restart", 24, (trial) => restartAgent(trial, "SIGTERM")],
  ["agent kill", 24, (trial) => restartAgent(trial, "SIGKILL")],
  ["firewall reload", 16, reloadFirewall],
  ["long outage", 2, (trial) => offline(trial, "outage", () => sleep(100_000))],
  ["dead machine", 2, killMachine],
];

function anyNode({ site, random }: Trial) {
  return site.bed.nodes[random.below(site.bed.nodes.length)];
}

async function offline(
  trial: Trial,
  figure: "uplink" | "outage",
  meanwhile: (trial: Trial) => Promise<void>,
): Promise<void> {
  const { bed } = trial.site;
  await bed.setUplink("down");
  await meanwhile(trial);
  await bed.setUplink("up");
  const fromMs = performance.now();
  const { runs } = bed.operator;
  const probe = { command: "true", ...BATCH };
  const probes = await Promise.all(
    bed.nodes.map(({ name }) => runs.create({ ...probe, attributes: { hostname: name } })),
  );
  const haveRun = async () =>
    (await Promise.all(probes.map(({ id }) => runs.get(id)))).every(
      (it) => it.state === "FINISHED",
    );
  await trial.recover(figure, haveRun, fromMs);
}

async function crashWeb(trial: Trial): Promise<void> {
  const node = anyNode(trial);
  const fromMs = performance.now();
  await node.sh("kill -9 $(pgrep -x shop)");
  const isNew = async () =>
    ((await trial.site.webUptime(node)) ?? Infinity) * 1_000 < performance.now() - fromMs;
  await trial.recover("crash", isNew, fromMs);
}

async function crashDatabase({ site, recover }: Trial): Promise<void> {
  // Its other processes may end by themselves first.
  await site.dbNode.sh("pids=$(pgrep -x postgres); kill -9 $pids || true");
  await recover("crash", () => site.save(site.dbNode));
}

async function reboot(trial: Trial): Promise<void> {
  const { site, recover } = trial;
  const node = anyNode(trial);
  node.powerOff();
  await site.bed.powerOn(node);
  await recover("reboot", async () => !!(await site.webUptime(node)) && site.save(node));
}

async function restartAgent(trial: Trial, signal: NodeJS.Signals): Promise<void> {
  const { site, requests } = trial;
  const node = anyNode(trial);
  const enough = requests.sent + 250;
  let isDown = true;
  const visitors = [1, 2].map(async () => {
    while (isDown || requests.sent < enough) {
      requests.sent++;
      const [body] = await Promise.all([site.viaRouter(node, "/lookup"), sleep(20)]);
      if (!body?.includes(site.dbNode.address)) requests.lost++;
    }
  });
  await site.bed.killAgent(node, signal);
  // As systemd would.
  await sleep(1_000);
  await says(site.bed.startAgent(node), /registered as/);
  isDown = false;
  await Promise.all(visitors);
}

async function reloadFirewall(trial: Trial): Promise<void> {
  const node = anyNode(trial);
  await node.sh("for table in filter nat; do iptables -t $table -F; iptables -t $table -X; done");
  await trial.recover("firewall", async () => !!(await trial.site.webUptime(node)));
}

async function killMachine({ site, recover }: Trial): Promise<void> {
  const { bed } = site;
  const { records, jobs, runs } = bed.operator;
  const node = await bed.eventually(
    "a machine has just started the job, and has an array",
    async () => {
      const { tasks } = await records.search("tasks", { state: ["running"] });
      const young = tasks.filter(({ status }) => Date.now() - Date.parse(status.time) < 6_000);
      return bed.nodes.find(({ name }) => {
        const own = young.filter(({ agent }) => agent.hostname === name);
        return own.some(jobOf) && own.some((it) => runOf(it) && !it.id.startsWith(QUEUE_NAME));
      });
    },
  );
  node.powerOff();
  const array = site.arrays.at(-1);
  const succeeded = async () => (await jobs.get("report")).counts.succeeded;
  const before = await succeeded();
  await recover(
    "dead",
    async () => (await runs.get(array)).state === "FINISHED" && (await succeeded()) > before,
  );
  await bed.powerOn(node);
  await bed.untilConnected(node);
}
