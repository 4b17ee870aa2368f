/** The master's heap after a collection, in Node, whose pointers have 8 bytes. */
import { randomUUID } from "node:crypto";
import { closeSync, openSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Cells } from "../../../worker/durable/store/cells.ts";
import type { Benchmark, Measured } from "../figure.ts";
import { collector, megabytes } from "../heap.ts";
import { BusyMaster } from "./busy-master.ts";
import { FileCells } from "./file-cells.ts";

const FRAMEWORKS = 200;
const BUDGET_MB = 96;

export const heaps: readonly Benchmark[] = [false, true].map((withKeys) => ({
  name: `scale/heap/${withKeys ? "keys" : "open"}`,
  measure: ({ agents: [agents = 50_000] = [] }) =>
    onDisk((cells) => {
      const gc = collector();
      const emptyMb = megabytes(gc);
      const heapMb = (): number => megabytes(gc) - emptyMb;
      const measured = (when: string, { state }: BusyMaster): Measured => {
        const samples = [heapMb()];
        const { agent, task } = state.tables;
        const name = `heap, ${agent.size} agents${withKeys ? " with keys" : ""} and ${task.size} running tasks, ${when}`;
        return { figure: { name, unit: "MB", budget: { atMost: BUDGET_MB } }, samples };
      };
      const launch = (): Measured => {
        const master = new BusyMaster(cells);
        master.register(agents, { withKeys });
        const agentsMb = heapMb();
        master.launch(FRAMEWORKS);
        const each = (mb: number): number => (mb * 2 ** 20) / agents;
        const facts = { bytesPerAgent: each(agentsMb), bytesPerTask: each(heapMb() - agentsMb) };
        return { ...measured("as launched", master), facts };
      };
      return [launch(), measured("loaded from disk", new BusyMaster(cells))];
    }),
}));

export const teardown: Benchmark = {
  name: "scale/teardown",
  measure: ({ agents: [agents = 20_000] = [] }) =>
    onDisk((cells) => {
      const master = new BusyMaster(cells);
      master.register(agents, { withKeys: false });
      master.launch(1);
      const turnsMs = master.state.tables.framework
        .rows()
        .map(({ id }) => timed(() => master.call(id, { type: "TEARDOWN" })));
      while (master.state.tables.framework.size > 0) turnsMs.push(timed(() => master.pass(100)));
      const name = `turns of a teardown of ${agents} tasks`;
      const facts = { totalMs: turnsMs.reduce((sum, ms) => sum + ms) };
      return [{ figure: { name, unit: "ms", budget: undefined }, samples: turnsMs, facts }];
    }),
};

function timed(run: () => void): number {
  const startMs = performance.now();
  run();
  return performance.now() - startMs;
}

async function onDisk(measure: (cells: Cells) => Measured[]): Promise<Measured[]> {
  const path = join(tmpdir(), `rimrock-cells-${randomUUID()}`);
  const file = openSync(path, "wx+");
  rmSync(path);
  try {
    return measure(new FileCells(file));
  } finally {
    closeSync(file);
  }
}
