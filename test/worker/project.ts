/** A vitest project whose tests run in workerd. This file itself runs in Node. */
import type { ViteUserConfig } from "vitest/config";
import { dropExpectedOutput } from "./expected-output.ts";

dropExpectedOutput();

// wrangler.toml makes the cluster look hosted; these tests check the timing that Mesos has.
const bindings = { RIMROCK_MIN_FAILOVER_TIMEOUT: "none", RIMROCK_MAX_OFFER_BACKOFF: "none" };

/** Importing the pool takes seconds, so call this only if the project can run. */
export const inWorkerd = async (options: ViteUserConfig["test"]): Promise<ViteUserConfig> => ({
  plugins: [
    (await import("@cloudflare/vitest-pool-workers")).cloudflareTest({
      main: "./worker/index.ts",
      wrangler: { configPath: "./wrangler.toml" },
      miniflare: { cf: false, bindings },
    }),
  ],
  test: {
    ...options,
    // An object that a test has aborted may still log, but cannot send the line to vitest.
    disableConsoleIntercept: true,
    setupFiles: ["test/worker/uncaught.ts", "test/worker/stop-timers.ts"],
    testTimeout: 60_000,
    hookTimeout: 60_000,
  },
});
