import { mkdirSync } from "node:fs";
import { availableParallelism } from "node:os";
import { fileURLToPath } from "node:url";
import { cloudflareTest } from "@cloudflare/vitest-pool-workers";
import { defineConfig } from "vitest/config";

// wrangler.toml names this folder, and refuses to do without it; the tests need nothing inside.
mkdirSync(fileURLToPath(new URL("../dist/public", import.meta.url)), { recursive: true });

// A search may try many times as many seeds as usual (support/search.ts).
const patience = Number(process.env.RIMROCK_SEARCH ?? 1);

/** Loading the sources anew for every file would take as long as the tests themselves. */
const sharedModules = { isolate: false, unstubEnvs: true, unstubGlobals: true };

/** Node parses extra certificates at every start, and these tests start it hundreds of times. */
const loopbackOnly = { NODE_EXTRA_CA_CERTS: "" };

// One project per kind of test, so that each can run alone: --project NAME.
export default defineConfig({
  test: {
    // Many tests wait for processes and timers; one file a core would leave the cores idle.
    maxWorkers: availableParallelism() + 2,
    projects: [
      {
        // In one process, without workerd.
        test: {
          ...sharedModules,
          name: "fast",
          testTimeout: 60_000 * patience,
          include: [
            "test/*.test.ts",
            "test/{core,fuzz,http,operation,relay,resources,scenarios,sdk,simulator,std,wire}/**/*.test.ts",
          ],
        },
      },
      {
        // Inside workerd.
        plugins: [
          cloudflareTest({ wrangler: { configPath: "./wrangler.toml" }, miniflare: { cf: false } }),
        ],
        test: {
          name: "worker",
          include: ["test/worker/*.test.ts"],
          testTimeout: 60_000,
          hookTimeout: 60_000,
        },
      },
      {
        // The agent's parts on this machine's kernel: processes, cgroups, Docker.
        test: {
          ...sharedModules,
          name: "agent",
          include: ["test/agent/**/*.test.ts"],
          env: loopbackOnly,
          testTimeout: 60_000 * patience,
          hookTimeout: 60_000,
        },
      },
      {
        // Whole clusters and clients of Mesos, each test with its own ports and folders.
        test: {
          ...sharedModules,
          name: "e2e",
          include: ["test/{e2e,compat}/**/*.test.ts"],
          env: loopbackOnly,
          testTimeout: 120_000,
          hookTimeout: 120_000,
        },
      },
      {
        // Minutes each: an emulated machine, installs from the registry, real timeouts.
        test: { name: "slow", include: ["test/slow/**/*.test.ts"], testTimeout: 300_000 },
      },
    ],
  },
});
