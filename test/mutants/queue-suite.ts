/** Runs the example queue's own test suite under `node --test`, with or without a planted bug. */

import { spawnSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { build, type Plugin } from "esbuild";
import { TEXT_LOADERS } from "../../agent/dev/text-loaders.mjs";
import { ROOT } from "../e2e/harness.ts";
import type { PlantedBug } from "./queue-bugs.ts";

export const SEEDS_MAX = 200;
export const FAULTS_MAX = 3;
const EXAMPLE = join(ROOT, "docs/examples/queue-typescript");
const WITHOUT_FAULTS = "no faults: ";
const EVERY_SEED = "the guarantee holds";

export interface SuiteRun {
  readonly passed: readonly string[];
  readonly failed: readonly string[];
  /** In TAP. */
  readonly output: string;
}

interface SuiteOptions {
  readonly seeds: number;
  readonly bug?: PlantedBug;
  /** Only the tests whose names start with one of these. */
  readonly only?: readonly string[];
}

export async function runQueueSuite({ seeds, bug, only = [] }: SuiteOptions): Promise<SuiteRun> {
  const folder = mkdtempSync(join(tmpdir(), "rimrock-queue-"));
  try {
    const outfile = join(folder, "queue.test.mjs");
    await build({
      entryPoints: [join(EXAMPLE, "queue.test.ts")],
      alias: {
        "rimrock/sdk": join(ROOT, "worker/sdk/index.ts"),
        "rimrock/testing": join(ROOT, "agent/testing/index.ts"),
      },
      plugins: bug === undefined ? [] : [planting(bug)],
      bundle: true,
      loader: TEXT_LOADERS,
      platform: "node",
      format: "esm",
      target: "node20",
      banner: {
        js: 'const require = process.getBuiltinModule("module").createRequire(import.meta.url);',
      },
      outfile,
    });
    const patterns = only.map((start) => `--test-name-pattern=^${start}`);
    const { stdout, stderr } = spawnSync(
      process.execPath,
      ["--test", "--test-reporter=tap", ...patterns, outfile],
      { encoding: "utf8", env: { ...process.env, SEEDS: String(seeds) } },
    );
    const names = (status: string): string[] =>
      [...stdout.matchAll(new RegExp(`^${status} \\d+ - ([^#\n]+)$`, "gm"))].map(
        ([, it = ""]) => it,
      );
    return { passed: names("ok"), failed: names("not ok"), output: stdout + stderr };
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}

export interface Hunt {
  /** Undefined if all seeds passed. */
  readonly found: { readonly seed: number; readonly faults: number } | undefined;
  readonly output: string;
}

/** Throws if the bug is so plain that it takes no fault to find it. */
export async function huntBug(bug: PlantedBug): Promise<Hunt> {
  const only = [WITHOUT_FAULTS, EVERY_SEED];
  const { passed, failed, output } = await runQueueSuite({ seeds: SEEDS_MAX, bug, only });
  const isPlain = (name: string): boolean => name.startsWith(WITHOUT_FAULTS);
  if (failed.some(isPlain) || !passed.some(isPlain))
    throw new Error(`with '${bug.name}', the tests without faults do not pass:\n${output}`);
  if (failed.length === 0) return { found: undefined, output };
  const [, seed, faults] = /Seed (\d+) fails.*? happened, and (\d+) \w+ enough/s.exec(output) ?? [];
  if (faults === undefined) throw new Error(`'${bug.name}' was not shrunk to faults:\n${output}`);
  return { found: { seed: Number(seed), faults: Number(faults) }, output };
}

function planting({ name, edits }: PlantedBug): Plugin {
  const contents = edits.reduce(
    (text, { from, to }) => {
      if (text.split(from).length !== 2)
        throw new Error(`'${name}' does not fit queue.ts any more`);
      return text.replace(from, () => to);
    },
    readFileSync(join(EXAMPLE, "queue.ts"), "utf8"),
  );
  return {
    name: "plant",
    setup: (plugin) =>
      plugin.onLoad({ filter: /queue-typescript.queue\.ts$/ }, () => ({ contents, loader: "ts" })),
  };
}
