/** A framework that uses only the Mesos API: it makes no claims, and fills every offer. */

import { takeResources } from "../../../../worker/sdk/resources.ts";
import type { Scheduler } from "../../../../worker/sdk/scheduler/scheduler.ts";

/** Runs until `signal` aborts. `commandOf` is given the number of each task. */
export async function fillOffers(
  scheduler: Scheduler,
  commandOf: (task: number) => string,
  signal: AbortSignal,
): Promise<void> {
  let launched = 0;
  for await (const event of scheduler.subscribe({ signal })) {
    if (event.type !== "OFFERS") continue;
    for (const offer of event.offers) {
      const tasks = [];
      for (let left = offer.resources ?? []; ;) {
        const part = takeResources(left, { cpus: 1, mem: 32 });
        if (!part.ok) break;
        left = part.rest;
        const [id, command] = [`task-${++launched}`, { value: commandOf(launched) }];
        tasks.push({ name: id, task_id: id, resources: part.taken, command });
      }
      await (tasks.length > 0 ? scheduler.launch(offer, tasks) : scheduler.decline(offer));
    }
  }
}
