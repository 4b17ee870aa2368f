import { isTerminal, Scheduler, takeResources } from "rimrock/sdk";

const framework = { name: "hello", user: "" };
const scheduler = new Scheduler({ master: "http://127.0.0.1:5050", framework });
const queue = [{ name: "hello", task_id: "1", command: { value: "echo hello" } }];

for await (const event of scheduler.subscribe()) {
  if (event.type === "OFFERS") {
    for (const offer of event.offers) {
      const fit = takeResources(offer.resources, { cpus: 0.1, mem: 32 });
      const task = fit.ok && queue.pop();
      if (task) await scheduler.launch(offer, [{ ...task, resources: fit.taken }]);
      else await scheduler.decline(offer);
    }
  } else if (event.type === "UPDATE") {
    console.log(event.status.state);
    if (isTerminal(event.status.state)) await scheduler.teardown();
  }
}
