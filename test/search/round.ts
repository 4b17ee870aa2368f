/** Runs one test file in a vitest of its own, so that a crash or a hang affects no other file. */
import { spawn, spawnSync } from "node:child_process";
import { chmodSync, mkdtempSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as wait } from "node:timers/promises";
import { killProcesses } from "../support/processes.ts";
import type { Entry } from "./journal.ts";

/** The largest argument of `seeds`. `seeds.test.ts` checks it. */
export const SEEDS_PER_FACTOR_MAX = 1_000;

export interface Round {
  readonly file: string;
  readonly seed: number;
  readonly factor: number;
}

export interface Outcome {
  readonly state: "finished" | "interrupted" | "skipped";
  /** Each text ends with a command that repeats the test. */
  readonly failures: readonly string[];
  readonly cutOff: readonly string[];
}

export async function runRound(round: Round, hangMs: number, stop: AbortSignal): Promise<Outcome> {
  const folder = mkdtempSync(join(tmpdir(), "rimrock"));
  // Some tests run programs as other users.
  chmodSync(folder, 0o1777);
  const journal = join(folder, "journal");
  writeFileSync(journal, "");
  const child = spawn(commandOf(round, {}), {
    shell: true,
    // Ctrl-C must reach only the search, or it would look like a crash.
    detached: true,
    env: { ...process.env, TMPDIR: folder, RIMROCK_JOURNAL: journal },
    stdio: ["ignore", "ignore", "pipe"],
  });
  let stderr = "";
  child.stderr.on("data", (text) => (stderr = (stderr + text).slice(-4_000)));
  const exitOf = () => child.exitCode ?? child.signalCode;
  let idleMs = 0;
  while (exitOf() === null && !stop.aborted && idleMs < hangMs) {
    await wait(100);
    idleMs = Date.now() - statSync(journal).mtimeMs;
  }
  const exit = exitOf();
  // Read first, because a test may fail when its cluster is killed.
  const lines = readFileSync(journal, "utf8").split("\n").slice(0, -1);
  killProcesses([folder]);
  child.stderr.destroy();
  spawnSync("rm", ["-rf", "--one-file-system", folder], { stdio: "inherit" });

  const entries = lines.map((line): Entry => JSON.parse(line));
  const failures = entries.filter(({ state }) => state === "fail").map((it) => textOf(round, it));
  const latest = new Map(entries.map((entry) => [entry.test, entry]));
  const running = [...latest.values()].filter(({ state }) => state === "run");
  const blame = (error: string): string[] =>
    (running.length > 0 ? running : [{}]).map((entry) => textOf(round, { ...entry, error }));
  if (exit === null) {
    const idle = `no progress for ${Math.round(idleMs / 1_000)} s`;
    if (idleMs < hangMs) return { state: "interrupted", failures, cutOff: blame(idle) };
    failures.push(...blame(`hangs: ${idle}`));
  } else if (running.length > 0 || (exit !== 0 && failures.length === 0)) {
    failures.push(...blame(`vitest exited with ${exit}\n${stderr}`));
  }
  const hasRun = failures.length > 0 || entries.some(({ state }) => state === "pass");
  return { state: hasRun ? "finished" : "skipped", failures, cutOff: [] };
}

function textOf(round: Round, entry: Partial<Entry>): string {
  const { test = "outside of tests", seed, error = "" } = entry;
  const title = `${round.file} > ${test}${seed === undefined ? "" : ` (seed ${seed})`}`;
  const lines = error.split("\n").filter(Boolean).slice(0, 8);
  return [title, ...lines, `again: ${commandOf(round, entry)}`].join("\n  ");
}

function commandOf({ file, ...round }: Round, { test, seed }: Partial<Entry>): string {
  const factor = seed === undefined ? round.factor : 1 / SEEDS_PER_FACTOR_MAX;
  const project = /\.(slow)\./.exec(file)?.[1] ?? /^test\/(agent|e2e)\//.exec(file)?.[1] ?? "fast";
  const pattern = test?.replace(/[\\^$.*+?()[\]{}|]/g, "\\$&").replace(/['\n]/g, "\\W");
  return [
    `RIMROCK_SEED=${seed ?? round.seed} RIMROCK_SEARCH=${factor} node_modules/.bin/vitest run`,
    // Some seeds cost many times the average, so the timeout only catches hangs.
    `--config test/vitest.config.ts --project ${project} --testTimeout 600000 ${file}`,
    ...(test ? [`-t '^${pattern}$'`] : []),
  ].join(" ");
}
