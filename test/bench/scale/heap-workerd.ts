/** The heap of the master's isolate after a collection, in workerd, whose pointers have 4 bytes. */
import { STRICT_HEAP_MB } from "../../../worker/protocol/cloudflare/strict.ts";
import { endEverything, freePort, ROOT } from "../../e2e/harness.ts";
import type { Benchmark, Measured } from "../figure.ts";
import { bundleWorker, heapMb, startWorkerd } from "./bare-workerd.ts";

/** The paths of `heap-worker.mjs`, in order. */
const STEPS = {
  meter: "the Worker's code alone",
  register: "agents with keys",
  launch: "and a running task on each, with an image, labels and a health check",
  offer: "and the rest of each offered",
};

export const heapInWorkerd: Benchmark = {
  name: "scale/heap/workerd",
  comparable: true,
  async measure({ root = ROOT, agents: [agents = 50_000] = [] }) {
    try {
      const inspector = `127.0.0.1:${await freePort()}`;
      const workerd = await startWorkerd({
        script: await bundleWorker("heap-worker.mjs", root),
        objects: { FILLED: "FilledMaster" },
        flags: [`--inspector-addr=${inspector}`],
        v8Flags: ["--expose-gc", `--max-old-space-size=${STRICT_HEAP_MB}`],
      });
      const measured: Measured[] = [];
      for (const [step, title] of Object.entries(STEPS)) {
        const facts = await workerd.read<Record<string, number>>(`/${step}/${agents}`);
        const name = `heap in workerd, for ${agents} agents: ${title}`;
        const figure = { name, unit: "MB", budget: { atMost: STRICT_HEAP_MB } } as const;
        measured.push({ figure, samples: [await heapMb(inspector)], facts });
      }
      return measured;
    } finally {
      await endEverything();
    }
  },
};
