/** The heap of the master's isolate after a collection, in workerd, whose pointers have 4 bytes. */
import { once } from "node:events";
import { WebSocket } from "ws";
import { STRICT_HEAP_MB } from "../../../worker/protocol/strict.ts";
import { endEverything, freePort, ROOT } from "../../e2e/harness.ts";
import type { Benchmark, Measured } from "../figure.ts";
import { bundleWorker, startWorkerd } from "./bare-workerd.ts";

/** The paths of `heap-worker.mjs`, in order. */
const STEPS = {
  meter: "the Worker's code alone",
  register: "agents with keys",
  launch: "and a running task on each",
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

/** Array buffers included. */
async function heapMb(inspector: string): Promise<number> {
  const socket = new WebSocket(`ws://${inspector}/rimrock`);
  try {
    await once(socket, "open");
    socket.send(JSON.stringify({ id: 1, method: "Runtime.getHeapUsage" }));
    const [response] = await once(socket, "message");
    const { usedSize, backingStorageSize } = JSON.parse(String(response)).result;
    return (usedSize + backingStorageSize) / 2 ** 20;
  } finally {
    socket.terminate();
  }
}
