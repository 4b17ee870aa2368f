/** A deployment without variables of its own is where its clients reach it. */
import { reset, SELF } from "cloudflare:test";
import { afterEach, expect, test } from "vitest";
import { RecordDecoder } from "../../../worker/protocol/wire/record-io.ts";

afterEach(reset);

const post = (url: string, call: object): Promise<Response> =>
  SELF.fetch(url, {
    method: "POST",
    headers: { "Content-Type": "application/json" },
    body: JSON.stringify(call),
  });

test.each([
  ["https://mesos.example", { hostname: "mesos.example", port: 443 }, "mesos.example:443"],
  ["http://10.1.2.3:8080", { hostname: "10.1.2.3", ip: "10.1.2.3", port: 8080 }, "10.1.2.3:8080"],
])("a client of %s is told that the master is there", async (url, address, authority) => {
  const state = await (await SELF.fetch(`${url}/state`)).json<Record<string, unknown>>();
  expect(state).toMatchObject({
    leader: `master@${authority}`,
    pid: `master@${authority}`,
    hostname: address.hostname,
    leader_info: { hostname: address.hostname, port: address.port },
    flags: { port: String(address.port) },
  });
  const { get_master } = await (await post(`${url}/api/v1`, { type: "GET_MASTER" })).json<{
    get_master: { master_info: { address: object } };
  }>();
  expect(get_master.master_info.address).toEqual(address);
  const subscribe = { framework_info: { user: "", name: "f" } };
  const stream = await post(`${url}/api/v1/scheduler`, { type: "SUBSCRIBE", subscribe });
  const reader = stream.body?.getReader();
  const [record] = new RecordDecoder(100_000).push((await reader?.read())?.value).records;
  const event = JSON.parse(new TextDecoder().decode(record));
  expect(event.subscribed.master_info.address).toEqual(address);
  await reader?.cancel();
});
