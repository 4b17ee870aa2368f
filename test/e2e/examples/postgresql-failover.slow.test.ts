/** In a file of its own, because it mostly waits for timeouts, and so runs beside the others. */
import { afterAll, expect, test } from "vitest";
import { requirement } from "../../support/require.ts";
import { endEverything, startProcess, textOf } from "../harness.ts";

const programs = requirement("workloads");

afterAll(endEverything);

test.skipIf(programs.missing)(
  programs.title("PostgreSQL loses no acknowledged row with its primary's machine"),
  { timeout: 1_500_000 },
  async () => {
    const argv = ["test/support/run.mjs", "workloads", "postgresql-failover"];
    const run = startProcess(process.execPath, argv);
    expect(await run.ended, textOf(run)).toBe(0);
  },
);
