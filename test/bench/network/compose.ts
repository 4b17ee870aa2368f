/** A one-line change of a Django app, under Compose and under Rimrock. */
import { setTimeout as sleep } from "node:timers/promises";
import { setUpLaptop, setVersion } from "../../compose/laptop.ts";
import { Load } from "../../frameworks/reach/balanced.ts";
import { ask } from "../../frameworks/reach/clients.ts";
import type { TestBed } from "../../network/bed.ts";
import type { Measured } from "../figure.ts";

const PAIRS = 3;
const REQUESTS = 10_000;

export async function composeUpdates(bed: TestBed): Promise<readonly Measured[]> {
  await setUpLaptop(bed);
  const port = await bed.control.expose(8000, bed.nodes[0].address);
  const up = () => bed.sh("cd /srv/shop; docker-compose up --build --wait");
  const apply = () => bed.sh("rimrock apply -f /srv/shop --timeout 3m");
  let version = 1;
  // Each gets a version of its own, so that neither finds it in the build cache.
  const timed = async (work: () => Promise<unknown>): Promise<number> => {
    await setVersion(bed, ++version);
    const startMs = performance.now();
    await work();
    return performance.now() - startMs;
  };
  const served = async (): Promise<void> => {
    while (!(await ask(port, {})).includes(` v${version}:`)) await sleep(50);
  };
  await up();
  await apply();
  const [theirs, ours]: [number[], number[]] = [[], []];
  for (let pair = 0; pair < PAIRS; pair++) {
    theirs.push(await timed(up));
    let applied: Promise<string> | undefined;
    ours.push(
      await timed(() => {
        applied = apply();
        return Promise.race([served(), applied]);
      }),
    );
    await applied;
  }
  const load = new Load(port, 8);
  let updates = 0;
  try {
    for (; load.total < REQUESTS; updates++) await timed(apply);
  } finally {
    await load.stop();
  }
  return [
    { figure: { name: "docker compose up --build --wait", unit: "ms" }, samples: theirs },
    { figure: { name: "rimrock apply → the new version serves", unit: "ms" }, samples: ours },
    {
      figure: { name: "Rimrock ÷ Compose", unit: "times", budget: { atMost: 2 } },
      samples: ours.map((ms, pair) => ms / (theirs[pair] ?? 0)),
    },
    {
      figure: { name: "requests lost during updates", unit: "requests", budget: { atMost: 0 } },
      samples: [load.countLost()],
      facts: { requests: load.total, updates },
    },
  ];
}
