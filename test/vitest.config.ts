import { mkdirSync, readdirSync } from "node:fs";
import { availableParallelism } from "node:os";
import { relative } from "node:path";
import { fileURLToPath } from "node:url";
import { defineConfig } from "vitest/config";
import { BaseSequencer, parseCLI, type TestSpecification } from "vitest/node";
// For the global setup, which runs in this process.
import "./support/load-typescript.mjs";
import { longestFirst } from "./ci/durations.ts";
import { EMULATED } from "./ci/emulated.ts";
import { resultsReporter } from "./ci/results.ts";
import { scriptsAsText } from "./support/scripts-as-text.ts";
import { inWorkerd } from "./worker/project.ts";

// wrangler.toml names this folder, and refuses to do without it; the tests need nothing inside.
mkdirSync(fileURLToPath(new URL("../dist/public", import.meta.url)), { recursive: true });

// A search may try many times as many seeds as usual (support/search.ts).
const patience = Math.max(Number(process.env.RIMROCK_SEARCH ?? 1), 1);

// CI reads the results from this file (ci/run-tests.ts).
const results = process.env.RIMROCK_RESULTS;

/** The default of one second would make every `expect.poll` a timed test. */
const expect = { poll: { timeout: 30_000 } };
/** Loading the sources anew for every file would take as long as the tests themselves. */
const sharedModules = {
  expect,
  isolate: false,
  // The tests make many short-lived objects, and leave no core free for V8's background threads.
  execArgv: [
    "--min-semi-space-size=64",
    "--max-semi-space-size=64",
    "--single-threaded-gc",
    // Optimizes fewer functions. Later versions of Node do not have this flag.
    ...(process.version.startsWith("v20.") ? ["--interrupt-budget=1000000"] : []),
  ],
  setupFiles: ["test/ci/observe-file.ts", "test/support/restore-environment.ts"],
};
/** Faster, but `vi.spyOn` cannot replace a module's export. */
const nativeModules = {
  ...sharedModules,
  experimental: { viteModuleRunner: false, nodeLoader: false },
  setupFiles: ["test/support/load-typescript.mjs", ...sharedModules.setupFiles],
};

const realPrograms = {
  globalSetup: ["test/support/bundle-first.ts"],
  env: {
    // Node parses extra certificates at every start, and these tests start it hundreds of times.
    NODE_EXTRA_CA_CERTS: "",
    REGISTRY_CA_CERTS: process.env.NODE_EXTRA_CA_CERTS ?? "",
    // A program that inherits `_=nohup` ignores SIGHUP.
    _: "",
    // Agents look for a daemon by themselves. They must find only one that a test has started.
    RIMROCK_AGENT_DOCKER_SOCKET: fileURLToPath(new URL("../dist/no-docker.sock", import.meta.url)),
  },
};

const slow = ["test/**/*.slow.test.ts"];

/** False only if vitest's command line excludes the project `slow-worker`, or all of its files. */
function mayRunInWorkerd(): boolean {
  if (!/\/vitest(?:\.mjs)?$/.test(process.argv[1] ?? "")) return true;
  const { filter, options } = parseCLI(["vitest", ...process.argv.slice(2)]);
  const projects = [options.project ?? "*"].flat();
  if (projects.includes("slow-worker")) return true;
  const folder = fileURLToPath(new URL("worker/", import.meta.url));
  const paths = readdirSync(folder).map((name) => (folder + name).toLowerCase());
  const matches = (text: string): boolean =>
    paths.some((path) => path.includes(relative(".", text).replace(/:\d+$/, "").toLowerCase()));
  return (
    projects.some((name) => /[*!]/.test(name)) && (filter.length === 0 || filter.some(matches))
  );
}

/**
 * A run that starts a long file last ends waiting for it. A project's files stay together, because
 * a worker loads all modules again when it changes projects.
 */
class LongFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const pathOf = ({ moduleId }: TestSpecification): string =>
      relative(this.ctx.config.root, moduleId);
    return (await super.sort(files)).sort(
      (a, b) => b.project.name.localeCompare(a.project.name) || longestFirst(pathOf(a), pathOf(b)),
    );
  }
}

// One project per kind of test, so that each can run alone: --project NAME.
export default defineConfig({
  test: {
    // Many tests wait for processes and timers; one file a core would leave the cores idle.
    maxWorkers: availableParallelism() + 2,
    sequence: { sequencer: LongFirst, setupFiles: "list" },
    // Only failures, the slow files' durations, and the totals.
    reporters: ["minimal", resultsReporter(results)],
    projects: [
      {
        // In one process, without workerd.
        test: {
          ...nativeModules,
          name: "fast",
          testTimeout: 60_000 * patience,
          include: [
            "test/*.test.ts",
            "test/{access,ci,compose,core,cost,docs,fleets,frameworks,fuzz,http,operation,records,relay,resources,scenarios,sdk,simulator,std,testing,ui,wire}/**/*.test.ts",
          ],
          exclude: slow,
        },
      },
      ...(mayRunInWorkerd()
        ? [inWorkerd({ name: "slow-worker", expect, include: ["test/worker/*.slow.test.ts"] })]
        : []),
      {
        // The agent's parts on this machine's kernel: processes, cgroups, images.
        plugins: [scriptsAsText],
        test: {
          ...sharedModules,
          name: "agent",
          include: ["test/agent/**/*.test.ts"],
          exclude: slow,
          ...realPrograms,
          testTimeout: 60_000 * patience,
          hookTimeout: 60_000,
        },
      },
      {
        // Whole clusters and clients of Mesos, each test with its own ports and folders.
        test: {
          ...nativeModules,
          name: "e2e",
          include: ["test/{e2e,compat}/**/*.test.ts"],
          exclude: slow,
          ...realPrograms,
          testTimeout: 120_000,
          hookTimeout: 120_000,
        },
      },
      {
        // Too expensive for every commit; CI runs them.
        test: {
          ...nativeModules,
          name: "slow",
          ...realPrograms,
          include: slow,
          exclude: [...EMULATED, "test/worker/**"],
          testTimeout: 300_000 * patience,
          hookTimeout: 120_000,
        },
      },
      {
        // Each emulated machine needs a core to itself, so these run after all other files.
        plugins: [scriptsAsText],
        test: {
          name: "slow-qemu",
          include: EMULATED,
          setupFiles: ["test/ci/observe-file.ts"],
          maxWorkers: availableParallelism(),
          sequence: { groupOrder: 1 },
        },
      },
    ],
  },
});
