/** Whose word the local proxy takes for a client's address and scheme. */
import { afterEach, expect, test } from "vitest";
import { clientOf, parseTrustedProxies } from "../../../agent/host/http/trusted-proxies.ts";
import { closeDoors, doorBefore } from "./door.ts";

afterEach(closeDoors);

function trusting(...texts: string[]) {
  const proxies = parseTrustedProxies(texts);
  if (!proxies.ok) throw new Error(proxies.error);
  return proxies.value;
}

test.each([
  ["127.0.0.1", "192.0.2.1", "192.0.2.1"],
  ["::ffff:127.0.0.1", "192.0.2.1", "192.0.2.1"],
  ["192.0.2.9", "192.0.2.1", "192.0.2.9"],
  ["127.0.0.1", "198.51.100.6, 192.0.2.1", "192.0.2.1"],
  ["127.0.0.1", "10.0.0.6, 192.0.2.1,10.1.2.3", "192.0.2.1"],
  ["127.0.0.1", "10.0.0.6", "10.0.0.6"],
  ["fd00::1", "[2001:DB8::1]:4711", "2001:db8::1"],
  ["127.0.0.1", "192.0.2.1:4711", "192.0.2.1"],
  ["127.0.0.1", "192.0.2.1, unknown", "127.0.0.1"],
  ["127.0.0.1", undefined, "127.0.0.1"],
])("the peer %s with X-Forwarded-For %j is the client %s", (peer, forwarded, client) => {
  const proxies = trusting("127.0.0.1", "10.0.0.0/8", "fd00::/8");
  expect(clientOf(peer, { "x-forwarded-for": forwarded }, proxies).address).toBe(client);
});

test.each(["", "localhost", "10.0.0.0/33", "0.0.0.0/0", "::/129", "10.0.0/8", "10.0.0.1,::1"])(
  "%j is not a proxy's address",
  (text) => expect(parseTrustedProxies(["::1", text])).toEqual({ ok: false, error: text }),
);

test.each([
  [[], "https", "127.0.0.1 undefined"],
  [["127.0.0.2"], "https", "127.0.0.1 undefined"],
  [["127.0.0.1"], "https", "192.0.2.1 https"],
  [["127.0.0.1"], "https, http", "192.0.2.1 undefined"],
])("trusting %j, with the scheme %j, the Worker sees '%s'", async (texts, scheme, seen) => {
  const port = await doorBefore(
    ({ headers }, response) =>
      response.end(`${headers["cf-connecting-ip"]} ${headers["rimrock-scheme"]}`),
    { trustedProxies: trusting(...texts) },
  );
  const headers = {
    ...{ "X-Forwarded-For": "192.0.2.1", "X-Forwarded-Proto": scheme },
    ...{ "CF-Connecting-IP": "192.0.2.2", "Rimrock-Scheme": "https" },
  };
  expect(await (await fetch(`http://127.0.0.1:${port}`, { headers })).text()).toBe(seen);
});
