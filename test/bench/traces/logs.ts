/** Reads the public logs. test/bench/README.md says where to get them. */
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { gunzipSync } from "node:zlib";

/** A parallel job. Times are in seconds, and `size` counts machines of one CPU. */
export interface Job {
  readonly submitted: number;
  readonly seconds: number;
  readonly limit: number;
  readonly size: number;
  readonly user: number;
  readonly group: number;
}

/** Of a machine or a task. A GPU that is shared has two `shares`, and is not among `gpus`. */
export interface Size {
  readonly cpus: number;
  readonly mem: number;
  readonly gpus: number;
  readonly shares: number;
}

export interface Pod extends Size {
  /** The part of one GPU that it asked for. */
  readonly part: number;
  /** NaN if the list does not have it. */
  readonly seconds: number;
}

function linesOf(folder: string, prefix: string): string[] {
  const name = readdirSync(folder).find((it) => it.startsWith(prefix));
  if (name === undefined) throw new Error(`${folder} has no file whose name begins with ${prefix}`);
  const bytes = readFileSync(join(folder, name));
  const text = (name.endsWith(".gz") ? gunzipSync(bytes) : bytes).toString();
  return text.split("\n").flatMap((line) => line.trim() || []);
}

/** Reads the Standard Workload Format. A job that overran its limit ends there. */
export function readJobs(folder: string, prefix: string): Job[] {
  return linesOf(folder, prefix)
    .filter((line) => !line.startsWith(";"))
    .map((line) => {
      const [, submitted, , ran, , , , size, limit, , , user, group] = line
        .split(/\s+/)
        .map(Number);
      return { submitted, seconds: Math.min(ran, limit), limit, size, user, group };
    })
    .filter(({ seconds, size }) => seconds > 0 && size > 0);
}

function rowsOf(folder: string, name: string): Record<string, number>[] {
  const [header, ...rows] = linesOf(folder, name).map((line) => line.split(","));
  return rows.map((row) =>
    Object.fromEntries(header.map((field, at) => [field, Number.parseFloat(row[at])])),
  );
}

export function readMachines(folder: string): Size[] {
  return rowsOf(folder, "openb_node_list_gpu_node.csv").map((it) => ({
    cpus: it.cpu_milli / 1_000,
    mem: it.memory_mib,
    gpus: it.gpu,
    shares: 0,
  }));
}

/** A part of a GPU is rounded up to a whole one. */
export function readPods(folder: string, list: string): Pod[] {
  return rowsOf(folder, `openb_pod_list_${list}.csv`).map((it) => ({
    cpus: it.cpu_milli / 1_000,
    mem: Math.max(32, it.memory_mib),
    gpus: it.num_gpu,
    shares: 0,
    part: it.gpu_milli / 1_000,
    seconds: it.deletion_time - it.scheduled_time,
  }));
}
