/** The work of one round, which is the same for every driver. It needs its own PID namespace. */
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import {
  readProcess,
  TICKS_PER_SECOND,
} from "../../../agent/containerizer/supervisor/process-table.ts";
import { readIfReadable } from "../../../agent/system/files.ts";
import { newFolder, succeed, type TestProcess, until } from "../../e2e/harness.ts";
import { makeAuthority } from "../../support/authority.ts";
import { childrenCpuMs } from "../children-cpu.ts";
import { median } from "../figure.ts";
import { tlsFront } from "../tls-front.ts";
import type { Driver } from "./driver.ts";
import type { Round, Sizes } from "./rows.ts";

const REPEATS = 5;
/** The kernel counts CPU time in ticks of 10 ms. */
const CPU_REPEATS = 20;
const IDLE_MS = 5_000;
/** Lets the work that follows a step end: status updates, and the exit of helper processes. */
const SETTLE_MS = 1_000;

export async function measureRound(driver: Driver, sizes: Sizes): Promise<Round> {
  // Fills the page cache and the code cache.
  await succeed(driver.cli.help());
  const first = new StartLog();
  const startMs = Date.now();
  await driver.start();
  await driver.run(first.command, 1);
  const coldStart = (await first.entry(0)).atMs - startMs;
  await sleep(IDLE_MS);
  const idle = usage(driver, pssMegabytes);
  return {
    coldStart,
    controlPlaneIdle: idle.controlPlane,
    agentIdle: idle.agent,
    ...(await submissions(driver)),
    ...(await commands(driver)),
    ...(await shortTasks(driver, sizes.tasks)),
    ...(await service(driver, sizes.instances)),
    crash: await timed(() => driver.crashServer()),
  };
}

async function submissions(driver: Driver) {
  const [submitToResult, submitToProcess] = await timeStarts((command) => driver.run(command, 1));
  return { submitToResult, submitToProcess };
}

async function commands({ cli, url }: Driver) {
  const cliHelp = await medianOf(() => timed(() => succeed(cli.help())));
  const [cliNodes, cliNodesCpu] = await timeAndCpuOf(cli.listNodes);
  const authority = makeAuthority(newFolder(), "localhost");
  const front = await tlsFront(url, authority);
  const server = { url: front.url, caFile: authority.caFile };
  const [cliHttps, cliHttpsCpu] = await timeAndCpuOf(() => cli.listNodesOverHttps(server));
  front.close();
  const [cliRun, cliToProcess] = await timeStarts((command) => succeed(cli.detachedRun(command)));
  await sleep(SETTLE_MS);
  return { cliHelp, cliNodes, cliNodesCpu, cliHttps, cliHttpsCpu, cliRun, cliToProcess };
}

/** The median time and the mean CPU time of a command. */
async function timeAndCpuOf(start: () => TestProcess): Promise<[number, number]> {
  // Fills the code cache.
  await succeed(start());
  const cpuBeforeMs = childrenCpuMs();
  const tookMs = await medianOf(() => timed(() => succeed(start())), CPU_REPEATS);
  return [tookMs, (childrenCpuMs() - cpuBeforeMs) / CPU_REPEATS];
}

/** The median times until `submit` resolves, and until its command runs. */
async function timeStarts(
  submit: (command: string) => Promise<unknown>,
): Promise<[number, number]> {
  const log = new StartLog();
  const toProcessMs: number[] = [];
  const submitMs = await medianOf(async (repeat) => {
    const startMs = Date.now();
    const tookMs = await timed(() => submit(log.command));
    toProcessMs.push((await log.entry(repeat)).atMs - startMs);
    await sleep(SETTLE_MS / 4);
    return tookMs;
  });
  return [submitMs, median(toProcessMs)];
}

async function shortTasks(driver: Driver, tasks: number) {
  const before = usage(driver, cpuMs);
  const tookMs = await timed(() => driver.run("true", tasks));
  await sleep(SETTLE_MS);
  const after = usage(driver, cpuMs);
  return {
    taskRate: (1_000 * tasks) / tookMs,
    controlPlaneCpu: (after.controlPlane - before.controlPlane) / tasks,
    agentCpu: (after.agent - before.agent) / tasks,
  };
}

async function service(driver: Driver, instances: number) {
  const deploy = async (log: StartLog): Promise<number> =>
    timed(async () => {
      await driver.deploy(`${log.command}; exec sleep 3600`, instances);
      await log.entry(instances - 1);
    });
  const instancesUp = await deploy(new StartLog());
  await sleep(SETTLE_MS);
  const { controlPlane, agent } = usage(driver, pssMegabytes);
  const log = new StartLog();
  const update = await deploy(log);
  const successor = await medianOf(async (repeat) => {
    await sleep(SETTLE_MS / 2);
    const { pid } = await log.entry(repeat);
    const killedMs = Date.now();
    process.kill(pid, "SIGKILL");
    return (await log.entry(instances + repeat)).atMs - killedMs;
  });
  await sleep(SETTLE_MS);
  return { instancesUp, controlPlaneLoaded: controlPlane, agentLoaded: agent, update, successor };
}

/** A file in which tasks record their own start, so that no system's reporting delays it. */
class StartLog {
  readonly #file = join(newFolder(), "starts");
  readonly command = `echo $$ $(date +%s%3N) >> ${this.#file}`;

  constructor() {
    writeFileSync(this.#file, "");
  }

  /** Waits for the start with this number, from 0. */
  async entry(index: number): Promise<{ pid: number; atMs: number }> {
    const line = await until(() => readFileSync(this.#file, "utf8").split("\n")[index] || false, {
      what: () => `task ${index + 1} has started`,
    });
    const [pid, atMs] = line.split(" ");
    return { pid: Number(pid), atMs: Number(atMs) };
  }
}

/** Every other process of the namespace counts as the agent, so its helpers per task do too. */
function usage(driver: Driver, amountOf: (pid: number) => number) {
  const sum = (pids: readonly number[]): number =>
    pids.reduce((total, pid) => total + amountOf(pid), 0);
  const controlPlane = driver.controlPlanePids();
  const others = readdirSync("/proc")
    .map(Number)
    .filter((pid) => pid > 0 && pid !== process.pid && !controlPlane.includes(pid));
  return { controlPlane: sum(controlPlane), agent: sum(others) };
}

/** Includes the children that have exited; process 1 has the orphans. */
function cpuMs(pid: number): number {
  const { userTicks = 0, systemTicks = 0 } = readProcess(pid) ?? {};
  return (1_000 * (userTicks + systemTicks)) / TICKS_PER_SECOND;
}

/** Zero for the tasks themselves, and for the namespace's first process. */
function pssMegabytes(pid: number): number {
  if (pid === 1 || readIfReadable(`/proc/${pid}/comm`)?.trim() === "sleep") return 0;
  const rollup = readIfReadable(`/proc/${pid}/smaps_rollup`) ?? "";
  return Number(/^Pss:\s+(\d+) kB$/m.exec(rollup)?.[1] ?? 0) / 1024;
}

async function medianOf(
  sample: (repeat: number) => Promise<number>,
  repeats = REPEATS,
): Promise<number> {
  const samples: number[] = [];
  for (let repeat = 0; repeat < repeats; repeat++) samples.push(await sample(repeat));
  return median(samples);
}

async function timed(work: () => Promise<unknown>): Promise<number> {
  const startMs = performance.now();
  await work();
  return performance.now() - startMs;
}
