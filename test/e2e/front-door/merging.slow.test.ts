/** A client without batches, under so much load that its calls are merged. */
import { once } from "node:events";
import { request } from "node:http";
import { text } from "node:stream/consumers";
import { afterEach, expect, test } from "vitest";
import { REQUEST_ID_HEADER } from "../../../worker/protocol/trace.ts";
import { endEverything, killAndAwaitRestart, startCluster, until } from "../harness.ts";

afterEach(endEverything);

// The local proxy merges only calls with equal headers, and leaves the others to the mergers.
test.each([
  { by: "a merger", isAlike: false },
  { by: "the local proxy", isAlike: true },
])("kill -9 loses no answered call that $by has merged", async ({ isAlike }) => {
  const cluster = await startCluster({ agents: 0 });
  const post = (path, body, headers = {}) =>
    fetch(cluster.url + path, {
      method: "POST",
      headers: { "Content-Type": "application/json", ...headers },
      body: JSON.stringify(body),
    });
  const framework_info = { user: "root", name: "0", failover_timeout: 3_600 };
  const clients = await Promise.all(
    Array.from({ length: 32 }, async () => {
      const stream = await post("/api/v1/scheduler", {
        type: "SUBSCRIBE",
        subscribe: { framework_info },
      });
      const { value } = await stream.body.getReader().read();
      const [, id] = /"framework_id":\{"value":"(.*?)"/.exec(Buffer.from(value).toString());
      return { id: { value: id }, streamId: stream.headers.get("Mesos-Stream-Id"), answered: 0 };
    }),
  );
  const requestIds = [];
  const errors = [];
  const waiting = new Set();
  // Each framework counts upwards in its name, until the crash ends its stream.
  const counting = clients.map(async (client, at) => {
    for (;;) {
      const info = { ...framework_info, id: client.id, name: `${client.answered + 1}` };
      const headers = {
        "Content-Type": "application/json",
        "Mesos-Stream-Id": client.streamId,
        "User-Agent": isAlike ? "client" : `client/${at}`,
      };
      const body = JSON.stringify({
        framework_id: client.id,
        type: "UPDATE_FRAMEWORK",
        update_framework: { framework_info: info },
      });
      // Unlike `fetch`, this reports when the call has been sent.
      const call = request(`${cluster.url}/api/v1/scheduler`, { method: "POST", headers });
      call.end(body, () => waiting.add(client));
      const [response] = await once(call, "response");
      const message = await text(response);
      waiting.delete(client);
      if (response.statusCode >= 300) return errors.push(`${response.statusCode} ${message}`);
      client.answered++;
      requestIds.push(response.headers[REQUEST_ID_HEADER.toLowerCase()]);
    }
  });
  // Only a merger's batches cost object requests without a Worker request.
  const batches = async () => {
    const { causes } = await (await fetch(`${cluster.url}/cost`)).json();
    return causes
      .filter(({ kind }) => kind === "framework")
      .reduce((sum, { counted }) => sum + counted.object_requests - counted.worker_requests, 0);
  };
  const sharedIds = () => requestIds.length - new Set(requestIds).size;
  // On a busy machine, the clients may be too slow to overlap, and then nothing is merged. So pause
  // the control plane until every client has sent a call.
  const gatherCalls = async () => {
    const pid = cluster.pidOf("control-plane");
    process.kill(pid, "SIGSTOP");
    await until(() => waiting.size === clients.length, {
      what: () => `every client waits for a response; errors: ${errors}`,
      unless: () => errors.length > 0,
    }).finally(() => process.kill(pid, "SIGCONT"));
  };
  const isMerging = async () => (isAlike ? sharedIds() / clients.length : await batches()) > 20;
  await until(async () => (await isMerging()) || (await gatherCalls()), {
    what: () => `calls are merged; ${requestIds.length} were answered`,
  });
  await killAndAwaitRestart(cluster, "control-plane");
  await Promise.all(counting);
  const { get_frameworks } = await (await post("/api/v1", { type: "GET_FRAMEWORKS" })).json();
  const stored = new Map(
    get_frameworks.frameworks.map(({ framework_info: it }) => [it.id.value, Number(it.name)]),
  );
  // The last call may have been stored without a response.
  for (const { id, answered } of clients)
    expect([answered, answered + 1]).toContain(stored.get(id.value));
});
