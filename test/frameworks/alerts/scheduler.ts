/** The scheduler of a Mesos framework named `brokers`, over the HTTP API. */
import { RecordDecoder } from "../../../worker/protocol/wire/record-io.ts";

const lastIds = new WeakMap();

/** It launches `tasks` on its first offer, and declines the others. */
export async function startScheduler(
  cluster,
  { tasks = 0, failsOver = false, timeout = 300 } = {},
) {
  const id = failsOver ? lastIds.get(cluster) : undefined;
  const post = (body, headers = {}) =>
    cluster.site.edge.fetch(
      new Request(`${cluster.url}/api/v1/scheduler`, {
        method: "POST",
        headers: { "Content-Type": "application/json", ...headers },
        body: JSON.stringify(body),
      }),
    );
  const framework_info = { id, user: "root", name: "brokers", failover_timeout: timeout };
  const response = await cluster.until(
    post({ type: "SUBSCRIBE", framework_id: id, subscribe: { framework_info } }),
  );
  const headers = { "Mesos-Stream-Id": response.headers.get("Mesos-Stream-Id") };
  const call = (type, fields) =>
    post(
      { type, framework_id: lastIds.get(cluster), ...(fields && { [type.toLowerCase()]: fields }) },
      headers,
    );
  let left = tasks;
  const handle = async ({ subscribed, offers, update }) => {
    if (subscribed) lastIds.set(cluster, subscribed.framework_id);
    const { agent_id, task_id, uuid } = update?.status ?? {};
    if (uuid) await call("ACKNOWLEDGE", { agent_id, task_id, uuid });
    for (const offer of offers?.offers ?? []) {
      const task_infos = Array.from({ length: left }, (_, at) => ({
        ...{ name: "broker", task_id: { value: `broker-${at}` }, agent_id: offer.agent_id },
        command: { value: "broker" },
        resources: [{ name: "cpus", type: "SCALAR", scalar: { value: 1 } }],
      }));
      left = 0;
      const operations = task_infos.length > 0 ? [{ type: "LAUNCH", launch: { task_infos } }] : [];
      await call("ACCEPT", {
        offer_ids: [offer.id],
        operations,
        filters: { refuse_seconds: 3_600 },
      });
    }
  };
  const reader = response.body.getReader();
  const decoder = new RecordDecoder(1e6);
  void (async () => {
    for (let next = await reader.read(); !next.done; next = await reader.read())
      for (const record of decoder.push(next.value).records)
        await handle(JSON.parse(Buffer.from(record).toString()));
  })().catch(() => {});
  for (const _ of [1, 2, 3, 4, 5]) await cluster.until(cluster.advance(1_000));
  return {
    crash: () => cluster.until(reader.cancel()),
    tearDown: () => cluster.until(call("TEARDOWN")),
  };
}
