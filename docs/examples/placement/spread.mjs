// Launches six short tasks, spread over hosts, and exits when they have finished.
import {
  credentialsFromEnvironment,
  isTerminal,
  OfferPool,
  Rejections,
  Scheduler,
  Spread,
} from "rimrock/sdk";

const INSTANCES = 6;
const needs = {
  role: "*",
  // One part for each task of an instance. Port 0 means any free port.
  parts: [{ scalars: { cpus: 0.1, mem: 32 }, ports: [0] }],
  constraints: [{ field: "hostname", operator: "GROUP_BY" }],
};
// A long-running framework also calls spread.remove(site) when a task exits.
const spread = new Spread();
// rejections.sentence() and rejections.funnel() explain why offers did not fit.
const rejections = new Rejections();

const scheduler = new Scheduler({
  master: process.env.RIMROCK_MASTER ?? "http://127.0.0.1:5050",
  credentials: credentialsFromEnvironment(process.env),
  framework: { user: "", name: "spread" },
});
let launched = 0;
let exited = 0;

async function place(offers) {
  const pool = new OfferPool(offers, { nowMs: Date.now(), random: Math.random });
  const placer = pool.placer({ needs, instances: INSTANCES, spread, rejections });
  while (launched < INSTANCES) {
    const placement = placer.next();
    if (placement === undefined) break;
    const name = `spread-${++launched}`;
    const task = {
      name,
      task_id: { value: name },
      agent_id: { value: placement.site.agentId },
      resources: placement.parts[0].resources,
      command: { value: "hostname" },
    };
    pool.launch(placement, { type: "LAUNCH", launch: { task_infos: [task] } });
  }
  // Accepts the offers that were used, and declines the rest for 5 seconds.
  for (const { call } of pool.answers(5)) {
    if (call.accept) await scheduler.accept(call.accept);
    if (call.decline) await scheduler.decline(call.decline);
  }
}

for await (const event of scheduler.subscribe()) {
  if (event.type === "OFFERS") await place(event.offers);
  if (event.type === "UPDATE" && isTerminal(event.status.state)) {
    console.log(event.status.task_id.value, event.status.state);
    if (++exited === INSTANCES) await scheduler.teardown();
  }
}
