/**
 * Finds a step's nodes, CPUs and GPUs. The steps of a job are separate processes, so each records
 * what it has in the job's folder, as the links `cpu.NODE.INDEX` and `gpu.NODE.INDEX` to its PID.
 */

import { readdirSync, readlinkSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { errnoOf, ignoreErrors } from "../../../../system/files.ts";
import { fail } from "../../../toolkit/command.ts";
import type { Job } from "./caller.ts";
import type { Request } from "./request.ts";

/** Further steps wait in the script `srun`, which needs far less memory than Node. */
const WAITERS_MAX = 8;
const POLL_MS = 50;

/** A step's share of one node. CPUs and GPUs are indexes into the job's. */
export interface Share {
  readonly node: number;
  readonly ranks: readonly number[];
  readonly cpus: readonly number[];
  readonly gpus: readonly number[];
}

export class Holdings {
  readonly #folder: string;
  readonly #held: string[] = [];

  constructor(folder: string) {
    this.#folder = folder;
  }

  get count(): number {
    return this.#held.length;
  }

  /** False if another step has it. */
  take(name: string): boolean {
    const path = join(this.#folder, name);
    try {
      symlinkSync(`${process.pid}`, path);
    } catch (error) {
      if (errnoOf(error) !== "EEXIST") throw error;
      const holder = Number(ignoreErrors(() => readlinkSync(path)));
      // Its holder was killed. The next attempt finds it free.
      if (holder && !ignoreErrors(() => process.kill(holder, 0))) rmSync(path, { force: true });
      return false;
    }
    this.#held.push(path);
    return true;
  }

  /** Keeps the first `count`. */
  release(count = 0): void {
    for (const path of this.#held.splice(count)) rmSync(path, { force: true });
  }
}

interface Wait {
  readonly job: Job;
  readonly folder: string;
  readonly holdings: Holdings;
  /** Lets the next step start its Node. */
  readonly admitNext: () => void;
}

/** Waits until the step's CPUs and GPUs are free. */
export async function place(request: Request, wait: Wait): Promise<readonly Share[]> {
  const { job, holdings, admitNext } = wait;
  const ideal = tryToPlace(request, job, undefined);
  if (ideal === undefined) {
    const has = `${job.nodes.length} nodes with ${job.nodeCpus} CPUs and ${job.nodeGpus} GPUs each`;
    const tasks = request.counts.reduce((sum, count) => sum + count);
    const asks = `${tasks} tasks with ${request.taskCpus} CPUs on ${request.counts.length} nodes`;
    return fail(`job ${job.id} has ${has}, which is too little for ${asks}`);
  }
  const seat = new Holdings(wait.folder);
  const seats = Array.from({ length: WAITERS_MAX }, (_, at) => `waiting.${at}`);
  for (;;) {
    const shares = request.isExclusive ? tryToPlace(request, job, holdings) : ideal;
    if (shares || seat.count > 0 || seats.some((name) => seat.take(name))) admitNext();
    if (shares) {
      seat.release();
      return shares;
    }
    // Two steps that each took a part would otherwise keep colliding.
    await sleep(POLL_MS * (1 + Math.random()));
  }
}

/** Without `holdings`, as if the job had no other steps. */
export function tryToPlace(
  request: Request,
  job: Pick<Job, "nodeCpus" | "nodeGpus">,
  holdings: Holdings | undefined,
): readonly Share[] | undefined {
  const { counts, required, taskCpus, taskGpus = 0 } = request;
  const take = (prefix: string, total: number, wanted: number): number[] | undefined => {
    const got: number[] = [];
    for (let index = 0; index < total && got.length < wanted; index++)
      if (holdings?.take(`${prefix}.${index}`) ?? true) got.push(index);
    return got.length === wanted ? got : undefined;
  };
  // As in Slurm, the tasks of one node may share its CPUs if the step's nodes have enough in all.
  const total = counts.reduce((sum, count) => sum + count * taskCpus, 0);
  const isEnough = taskCpus <= job.nodeCpus && total <= counts.length * job.nodeCpus;
  const overfillsNode = isEnough && counts.some((count) => count * taskCpus > job.nodeCpus);
  const shares: Share[] = [];
  for (const node of request.allowed) {
    const count = counts[shares.length];
    const toCome = required.filter((other) => other > node).length;
    if (count === undefined || shares.length + toCome === counts.length) continue;
    const before = holdings?.count;
    const needed = request.isOvercommitted || overfillsNode ? job.nodeCpus : count * taskCpus;
    const cpus = take(`cpu.${node}`, job.nodeCpus, needed);
    const gpus = cpus && take(`gpu.${node}`, job.nodeGpus, request.nodeGpus ?? count * taskGpus);
    if (cpus && gpus) shares.push({ node, cpus, gpus, ranks: ranksOf(request, shares.length) });
    else if (required.includes(node)) break;
    else holdings?.release(before);
  }
  if (shares.length === counts.length) return shares;
  holdings?.release();
  return undefined;
}

function ranksOf({ counts, isCyclic }: Request, at: number): readonly number[] {
  const first = counts.slice(0, at).reduce((sum, count) => sum + count, 0);
  return Array.from({ length: counts[at] ?? 0 }, (_, local) =>
    isCyclic ? at + local * counts.length : first + local,
  );
}

/** Steps count from 0, in the order of their starts. */
export function takeStepNumber(folder: string): number {
  const taken = readdirSync(folder).filter((name) => name.startsWith("number."));
  for (let step = taken.length; ; step++) {
    try {
      writeFileSync(join(folder, `number.${step}`), "", { flag: "wx" });
      return step;
    } catch (error) {
      if (errnoOf(error) !== "EEXIST") throw error;
    }
  }
}
