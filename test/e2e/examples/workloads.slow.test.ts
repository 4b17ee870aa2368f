/** The examples that are quick enough for CI. `npm run workloads` proves all of them. */
import { afterAll, describe, expect, test } from "vitest";
import { requirement } from "../../support/require.ts";
import { endEverything, startProcess, textOf } from "../harness.ts";

const programs = requirement("workloads");
/** MPI's ranks wait for each other by spinning, which is slow beside other tests. */
const timeout = 900_000;

describe.skipIf(programs.missing)(programs.title("the example"), { timeout }, () => {
  afterAll(endEverything);

  test.each(["etcd", "hpcc", "mpich", "torchrun"])(
    "%s works before and after a machine is lost",
    async (name) => {
      const run = startProcess(process.execPath, ["test/support/run.mjs", "workloads", name]);
      expect(await run.ended, textOf(run)).toBe(0);
      expect(run.out).toContainEqual(expect.stringMatching(/ removed node\d$/));
    },
  );
});
