/** An unmodified Mesos framework, which knows only offers. It skips HTTP, for speed. */
import type { ControlPlane } from "../../../agent/testing/hosts/control-plane.ts";
import { isTerminal } from "../../../worker/protocol/task-state.ts";
import type { Scenario, Team } from "./scenario.ts";

/** It launches what fits of a team's tasks, or else is a bystander. */
export async function runFramework(
  plane: ControlPlane,
  name: string,
  role: string,
  work: Team | Scenario["bystander"],
) {
  const { master } = plane.cluster;
  const live = new Set<string>();
  let launched = 0;
  let id: { value: string } | undefined;
  let streamId: string;
  // A call fails if the master restarts, which also ends the stream.
  const send = (call) =>
    master
      .applyCalls({}, streamId, [{ call: { ...call, framework_id: id }, bytes: 0 }])
      .catch(() => {});

  function onOffer({ id: offerId, agent_id, resources }) {
    const offer_ids = [offerId];
    if (work === "ignores") return;
    if (typeof work === "number")
      return send({ type: "DECLINE", decline: { offer_ids, filters: { refuse_seconds: work } } });
    const roomFor = (name) =>
      (resources.find((it) => it.name === name)?.scalar.value ?? 0) / work[name];
    const wanted = (work.demand ?? Number.POSITIVE_INFINITY) - live.size;
    const task_infos = Array.from(
      { length: Math.min(roomFor("cpus"), roomFor("mem"), wanted) },
      () => ({
        name,
        task_id: { value: `${name}.${launched++}` },
        agent_id,
        command: { value: name },
        resources: ["cpus", "mem"].map((name) => ({
          name,
          type: "SCALAR",
          scalar: { value: work[name] },
          revocable: resources.find((it) => it.name === name).revocable,
        })),
      }),
    );
    if (task_infos.length === 0) return send({ type: "DECLINE", decline: { offer_ids } });
    for (const task of task_infos) live.add(task.task_id.value);
    const operations = [{ type: "LAUNCH", launch: { task_infos } }];
    return send({ type: "ACCEPT", accept: { offer_ids, operations } });
  }

  function onUpdate({ task_id, agent_id, state, uuid, message }) {
    if (state === "TASK_ERROR") throw new Error(`${task_id.value} is invalid: ${message}`);
    if (isTerminal(state)) live.delete(task_id.value);
    if (uuid === undefined) return;
    const acknowledge = { task_id, agent_id, uuid: new Uint8Array(Buffer.from(uuid, "base64")) };
    return send({ type: "ACKNOWLEDGE", acknowledge });
  }

  for (;;) {
    const capabilities = work.spare ? [{ type: "REVOCABLE_RESOURCES" }] : [];
    const framework_info = { id, name, role, user: "root", failover_timeout: 86_400, capabilities };
    const call = { type: "SUBSCRIBE", framework_id: id, subscribe: { framework_info } };
    const response = await master.subscribe({}, call, "application/json");
    if (!(response instanceof Response)) throw new Error(`${name}: ${JSON.stringify(response)}`);
    streamId = response.headers.get("Mesos-Stream-Id");
    for await (const event of eventsOf(response)) {
      if (event.type === "ERROR") throw new Error(`${name}: ${event.error.message}`);
      if (event.type === "SUBSCRIBED") id = event.subscribed.framework_id;
      if (event.type === "UPDATE") onUpdate(event.update.status);
      for (const offer of event.offers?.offers ?? []) onOffer(offer);
    }
    await new Promise<void>((resolve) => plane.clock.after(1_000, resolve));
  }
}

/** Reads RecordIO until the stream ends or breaks. */
async function* eventsOf(response: Response) {
  const reader = response.body.getReader();
  let unread = Buffer.alloc(0);
  for (;;) {
    const { value } = await reader.read().catch(() => ({ value: undefined }));
    if (value === undefined) return;
    unread = Buffer.concat([unread, value]);
    for (let start = unread.indexOf("\n") + 1; start > 0; start = unread.indexOf("\n") + 1) {
      const end = start + Number(unread.toString("utf8", 0, start));
      if (end > unread.length) break;
      yield JSON.parse(unread.toString("utf8", start, end));
      unread = unread.subarray(end);
    }
  }
}
