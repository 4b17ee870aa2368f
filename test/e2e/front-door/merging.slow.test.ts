/** A client without batches, under so much load that its calls are merged. */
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
  // Each framework counts upwards in its name, until the crash ends its stream.
  const counting = clients.map(async (client, at) => {
    for (;;) {
      const info = { ...framework_info, id: client.id, name: `${client.answered + 1}` };
      const response = await post(
        "/api/v1/scheduler",
        {
          framework_id: client.id,
          type: "UPDATE_FRAMEWORK",
          update_framework: { framework_info: info },
        },
        { "Mesos-Stream-Id": client.streamId, "User-Agent": isAlike ? "client" : `client/${at}` },
      );
      await response.text();
      if (!response.ok) return;
      client.answered++;
      requestIds.push(response.headers.get(REQUEST_ID_HEADER));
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
  await until(async () => (isAlike ? sharedIds() / clients.length : await batches()) > 20, {
    what: () => "calls are merged",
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
