/** Runs nvidia-smi(1), which may fail, hang or leave values out, and reads the state of GPUs. */
import { spawn } from "node:child_process";
import { errnoOf } from "../system/files.ts";

const TIMEOUT_MS = 20_000;
const FIELDS = "compute_mode,uuid,name,memory.total,memory.used,utilization.gpu,temperature.gpu";
const MIG_FIELD = "mig.mode.current";

/** What nvidia-smi prints about a GPU that cannot compute any more. */
const BROKEN =
  /GPU requires reset|GPU is lost|Unable to determine the device handle.*|No devices were found/i;

export interface SmiOutput {
  readonly state: "OK" | "FAILED" | "HUNG" | "MISSING";
  /** Both streams. A failed call may still list some GPUs. */
  readonly text: string;
}

/** A value that the GPU does not report is undefined. Memory is in MiB. */
export interface GpuReading {
  readonly uuid: string;
  readonly model: string | undefined;
  readonly memory: number | undefined;
  readonly memoryUsed: number | undefined;
  /** The share of time in which it computed, from 0 to 1. */
  readonly utilization: number | undefined;
  /** It is split into Multi-Instance GPU slices, and cannot compute as a whole. */
  readonly hasMig: boolean;
  /** How many processes its compute mode admits at once. */
  readonly admits: "MANY" | "ONE" | "NONE";
  readonly failure: string | undefined;
}

const ADMITTED: Readonly<Record<string, GpuReading["admits"]>> = {
  Exclusive_Process: "ONE",
  Exclusive_Thread: "ONE",
  Prohibited: "NONE",
};

export class NvidiaSmi {
  readonly #program: string;
  readonly #timeoutMs: number;
  /** A process that hangs in the driver survives SIGKILL. More of them would only pile up. */
  #isRunning = false;
  /** A driver that predates MIG rejects its field. `index` then fills the column. */
  #firstField = MIG_FIELD;

  /** `program`: a path, or a name to look up in PATH. */
  constructor(program = "nvidia-smi", timeoutMs = TIMEOUT_MS) {
    this.#program = program;
    this.#timeoutMs = timeoutMs;
  }

  /** Wait for one call before making the next. Never rejects. */
  run(args: readonly string[]): Promise<SmiOutput> {
    const hung = { state: "HUNG", text: `no response in ${this.#timeoutMs / 1_000} s` } as const;
    if (this.#isRunning) return Promise.resolve(hung);
    return new Promise<SmiOutput>((resolve) => {
      const child = spawn(this.#program, args, { stdio: ["ignore", "pipe", "pipe"] });
      this.#isRunning = true;
      let [stdout, stderr] = ["", ""];
      child.on("error", (cause) => {
        this.#isRunning = false;
        clearTimeout(timer);
        resolve(notStarted(cause));
      });
      const timer = setTimeout(() => {
        child.kill("SIGKILL");
        child.stdout?.destroy();
        child.stderr?.destroy();
        setTimeout(resolve, 1_000, hung);
      }, this.#timeoutMs);
      child.on("close", (code) => {
        this.#isRunning = false;
        clearTimeout(timer);
        const text = `${stderr}\n${stdout}`.trim();
        resolve(child.killed ? hung : { state: code === 0 ? "OK" : "FAILED", text });
      });
      child.stdout?.setEncoding("utf8").on("data", (text: string) => (stdout += text));
      child.stderr?.setEncoding("utf8").on("data", (text: string) => (stderr += text));
    }).catch(notStarted);
  }

  /** Reads one GPU, or all. */
  async read(uuid?: string): Promise<SmiOutput & { readonly readings: readonly GpuReading[] }> {
    const query = [`--query-gpu=${this.#firstField},${FIELDS}`, "--format=csv,noheader,nounits"];
    const output = await this.run(uuid === undefined ? query : [...query, "-i", uuid]);
    if (this.#firstField === MIG_FIELD && output.text.includes("is not a valid field")) {
      this.#firstField = "index";
      return await this.read(uuid);
    }
    return { ...output, readings: output.text.split("\n").flatMap(readingOf) };
  }
}

function notStarted(cause: unknown): SmiOutput {
  const text = errnoOf(cause);
  // EACCES: a directory in PATH is not searchable.
  return { state: text === "ENOENT" || text === "EACCES" ? "MISSING" : "FAILED", text };
}

/** A clause. */
export function describeFailure({ text }: SmiOutput): string {
  return `nvidia-smi failed (${text.split("\n")[0]?.slice(0, 200) || "no output"})`;
}

/** The words in nvidia-smi's output that call a GPU broken, if any. */
export function brokenIn(text: string): string | undefined {
  return BROKEN.exec(text)?.[0].slice(0, 200);
}

function readingOf(line: string): readonly GpuReading[] {
  const cells = line.trim().split(", ");
  const at = cells.findIndex((cell) => cell.startsWith("GPU-"));
  const [migMode, computeMode = ""] = cells.slice(0, at);
  const [uuid = "", ...rest] = cells.slice(at);
  if (at < 0 || rest.length < 5) return [];
  // A name may contain the separator.
  const [memory, memoryUsed, percent] = rest
    .splice(-4)
    .map((value) => (/^\d+(\.\d+)?$/.test(value) ? Number(value) : undefined));
  const name = rest.join(", ");
  const model = name.startsWith("[") ? undefined : name;
  const utilization = percent === undefined ? undefined : percent / 100;
  const hasMig = migMode === "Enabled";
  const admits = ADMITTED[computeMode] ?? "MANY";
  const failure = brokenIn(line);
  return [{ uuid, model, memory, memoryUsed, utilization, hasMig, admits, failure }];
}
