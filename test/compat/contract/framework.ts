/** The contract's framework in TypeScript. See programs.ts. */
import {
  credentialsFromEnvironment,
  isTerminal,
  type NewTask,
  Scheduler,
  SchedulerError,
  takeResources,
} from "../../../worker/sdk/index.ts";

const NEVER_RAN = ["TASK_LOST", "TASK_DROPPED", "TASK_UNKNOWN", "TASK_GONE"];
const [master, count, file] = process.argv.slice(2);
const role = process.env.ROLE ?? "*";
const scheduler = new Scheduler({
  master,
  credentials: credentialsFromEnvironment(process.env),
  framework: { name: "contract", user: "", role, checkpoint: true, failover_timeout: 300 },
});
const waiting = Array.from({ length: Number(count) }, (_, number) => number);
const active = new Set<string>();
let launches = 0;

function fill(offered: Parameters<typeof takeResources>[0]): NewTask[] {
  const fit = takeResources(offered, { cpus: 0.01, mem: 8 });
  if (!fit.ok || waiting.length === 0) return [];
  const number = waiting.shift();
  const task_id = `${number}-${launches++}`;
  active.add(task_id);
  const command = { value: `echo ${number} >> ${file}` };
  return [{ name: task_id, task_id, command, resources: fit.taken }, ...fill(fit.rest)];
}

for await (const event of scheduler.subscribe()) {
  if (event.type === "OFFERS") {
    for (const offer of event.offers) {
      const tasks = fill(offer.resources);
      const options = { filters: { refuse_seconds: 0 } };
      const call =
        tasks.length > 0
          ? scheduler.launch(offer, tasks, options)
          : scheduler.decline(offer, options);
      // Updates report what became of a launch that is in doubt.
      call.catch((error) => {
        if (!SchedulerError.is(error) || !error.retryable) throw error;
      });
    }
  } else if (event.type === "UPDATE") {
    const { task_id, state, message } = event.status;
    const number = Number.parseInt(task_id.value, 10);
    if (state === "TASK_FINISHED") {
      console.log(`finished ${number}`);
      active.delete(task_id.value);
    } else if (NEVER_RAN.includes(state)) {
      if (active.delete(task_id.value)) waiting.push(number);
    } else if (isTerminal(state)) throw new Error(`${task_id.value}: ${state}: ${message}`);
    if (waiting.length + active.size === 0) await scheduler.teardown();
  }
}
