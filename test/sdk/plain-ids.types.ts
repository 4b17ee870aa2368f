/** IDs compile as strings and in their wire form. `npm run types` checks this file. */

import {
  ClaimOffers,
  type Handlers,
  longLived,
  memoryStore,
  type mesos,
  type Operator,
  Scheduler,
  type SchedulerEvent,
  type SchedulerOptions,
  type TaskToLaunch,
} from "../../worker/sdk/index.ts";

export async function plain(operator: Operator): Promise<Scheduler> {
  const framework = { user: "", name: "n", id: "F1" };
  const scheduler = new Scheduler({ master: "", framework, store: memoryStore<number>() });
  for await (const event of scheduler.subscribe()) {
    if (event.type === "UPDATE") await scheduler.kill(event.taskId);
    if (event.type !== "OFFERS") continue;
    event.offers.map(({ agentId }) => agentId) satisfies string[];
    for (const offer of event.offers) {
      await scheduler.launch(offer, [{ name: "t", task_id: "t", executor: { executor_id: "e" } }]);
      await scheduler.accept({ offer_ids: [offer.offerId], operations: [{ id: "o" }] });
      await scheduler.decline(offer);
      // @ts-expect-error The store holds numbers.
      await scheduler.launch(offer, [{ name: "t", task_id: "t", metadata: "1" }]);
    }
  }
  (await scheduler.storedTasks())[0]?.metadata satisfies number | undefined;
  await scheduler.updateFramework(longLived(framework));
  await operator.change({ type: "TEARDOWN", teardown: { framework_id: "F1" } });
  await operator.askAgent("A1", { wait_container: { container_id: { value: "c", parent: "p" } } });
  // @ts-expect-error An ID is not a number.
  await scheduler.kill({ task_id: 1 });
  // @ts-expect-error A machine is not named by a string.
  await operator.change({ start_maintenance: { machines: ["m"] } });
  return scheduler;
}

export async function wire(options: SchedulerOptions, task: TaskToLaunch, offer: mesos.Offer) {
  const scheduler = new Scheduler(options);
  [task.task_id.value, options.framework.id?.value] satisfies (string | undefined)[];
  await scheduler.launch(offer, [task]);
  await scheduler.decline({ offer_ids: [offer.id] });
  new ClaimOffers().collect({ type: "OFFERS", offers: [offer] });
  const UPDATE = ({ status }: SchedulerEvent<"UPDATE">) => scheduler.acknowledge(status);
  const handlers: Handlers = { UPDATE };
  await scheduler.run(handlers);
  await handlers.OFFERS?.({ type: "OFFERS", offers: [offer] });
  scheduler.subscribe() satisfies AsyncGenerator<SchedulerEvent, void>;
}
