/** How an agent judges its links, and whom it probes. */
import { afterEach, expect, test, vi } from "vitest";
import { linkStateOf, peersToProbe } from "../../agent/private-network/link-state.ts";
import { Prober } from "../../agent/private-network/prober.ts";
import { relayOf } from "../../worker/protocol/link/peers.ts";

const subnet = (n) => `10.238.${n}.0/24`;
const peer = (n, more = {}) => ({ subnet: subnet(n), heard: [], silent: [], members: [], ...more });
const silentFor = (ms, hasResponded = true) => ({
  hasResponded,
  unanswered: 1 + Math.floor(ms / 250),
  unansweredForMs: ms,
});
const stateOf = (facts) => linkStateOf({ own: peer(0), peer: peer(1), ...facts });

afterEach(() => vi.useRealTimers());

test.each([
  [undefined, {}, "DIRECT"],
  [0, {}, "CONNECTING"],
  [11_999, { heard: [subnet(1)] }, "RECONNECTING"],
  [12_000, { heard: [subnet(1)] }, "FAILING"],
  [0, { silent: [subnet(1)] }, "FAILING"],
  [20_000, {}, "BLOCKED"],
])("%s ms without a session, having reported %j, is %s", (withoutSessionForMs, own, state) => {
  expect(stateOf({ withoutSessionForMs, own: peer(0, own) }).handshake).toBe(state);
});

test.each([
  ["UP", 1_999, "UP"],
  ["UP", 2_000, "SUSPECT"],
  ["SUSPECT", 8_999, "SUSPECT"],
  ["SUSPECT", 9_000, "DEAD"],
  ["DEAD", 0, "UP"],
  ["RELAYED", 2_000, "SUSPECT"],
])("a link that was %s and has been silent for %i ms is %s", (before, ms, state) => {
  expect(stateOf({ before, probes: silentFor(ms) }).probe).toBe(state);
});

test("a peer that has never responded is not avoided, because its firewall may drop probes", () => {
  expect(stateOf({ probes: silentFor(60_000, false) }).probe).toBe("UNKNOWN");
});

test("an agent that was paused does not blame its peer", () => {
  const probes = { hasResponded: true, unanswered: 2, unansweredForMs: 60_000 };
  expect(stateOf({ before: "UP", probes }).probe).toBe("UP");
});

test.each([
  ["DEAD", 0, "DEAD"],
  ["DEAD", 2_000, "DEAD"],
  ["UP", 0, "UP"],
  ["UP", 2_000, "SUSPECT"],
])("a restarted agent goes on from its report %s (%i ms)", (reported, ms, state) => {
  const own = peer(0, { links: { [subnet(1)]: reported } });
  expect(stateOf({ own, probes: silentFor(ms, false) }).probe).toBe(state);
});

test.each([
  ["UP", [subnet(0)], "UNKNOWN"],
  ["UP", [], "DEAD"],
  ["SUSPECT", [subnet(0)], "DEAD"],
])("a dead peer that reports us as %s, and knows of the doubts of %j, is %s", (us, by, state) => {
  const other = peer(1, { links: { [subnet(0)]: us }, doubtedBy: by });
  expect(stateOf({ peer: other, before: "DEAD", probes: silentFor(20_000) }).probe).toBe(state);
});

test("a peer that completes a handshake is not dead, even if no probe gets through", () => {
  const probes = silentFor(120_000);
  expect(stateOf({ before: "DEAD", hasNewHandshake: true, probes }).probe).toBe("UNKNOWN");
  expect(stateOf({ before: "SUSPECT", hasNewHandshake: true, probes }).probe).toBe("DEAD");
});

test("a dead link stays relayed until a handshake shows that the direct path works", () => {
  const probes = silentFor(0);
  expect(stateOf({ before: "DEAD", isRelayed: true, probes }).probe).toBe("RELAYED");
  expect(stateOf({ before: "RELAYED", isRelayed: true, probes }).probe).toBe("RELAYED");
  expect(stateOf({ before: "RELAYED", isRelayed: true, hasNewHandshake: true, probes }).probe).toBe(
    "UP",
  );
});

test("two peers use a relay once both have lost their link, and avoid a dead relay", () => {
  const all = [0, 1, 2, 3].map((n) => peer(n, { heard: [0, 1, 2, 3].map(subnet) }));
  const saying = (n, links) => ({ ...all[n], links });
  const [a, b] = [saying(0, { [subnet(1)]: "DEAD" }), saying(1, { [subnet(0)]: "RELAYED" })];
  const others = all.slice(2);
  expect(relayOf(a, all[1], others)).toBeUndefined();
  expect(relayOf(a, b, others)).toBe(all[2]);
  const later = saying(0, { ...a.links, [subnet(2)]: "DEAD" });
  expect([relayOf(later, b, others), relayOf(b, later, others)]).toEqual([all[3], all[3]]);
});

test("only peers that share work are probed, and their relays", () => {
  const shop = { members: [{ project: "/shop", service: "/shop/web" }] };
  const own = peer(0, { ...shop, heard: [subnet(4)], silent: [subnet(5)] });
  const remote = [
    peer(1, shop),
    peer(2, { members: [{ project: "/blog", service: "/blog/web" }] }),
    peer(3, { isRouter: true }),
    peer(4),
    peer(5, { ...shop, heard: [subnet(4)], silent: [subnet(0)] }),
  ];
  const probed = (it) => [...peersToProbe(it, remote, remote)].map((one) => one.subnet).sort();
  expect(probed(own)).toEqual([1, 3, 4, 5].map(subnet));
  expect(probed(peer(0))).toEqual([]);
  expect(probed(peer(0, { isRouter: true }))).toEqual([1, 2, 5].map(subnet));
});

async function probing(count, responds) {
  vi.useFakeTimers();
  const sent = [];
  const prober = new Prober(
    () => {},
    async (ip) => sent.push(ip) && responds(),
  );
  prober.watch(Array.from({ length: count }, (_, n) => subnet(n)));
  await vi.advanceTimersByTimeAsync(10_000);
  return { prober, sent };
}

test("a peer is probed once a second, and its death is confirmed within 3 s", async () => {
  let isAlive = true;
  const { prober, sent } = await probing(1, () => isAlive);
  expect(sent).toEqual(Array(10).fill("10.238.0.1"));
  isAlive = false;
  await vi.advanceTimersByTimeAsync(3_000);
  expect(stateOf({ before: "UP", probes: prober.factsOf(subnet(0)) }).probe).toBe("SUSPECT");
  prober.watch([]);
  expect(vi.getTimerCount()).toBe(0);
});

test.each([true, false])("255 peers get 100 probes a second in turn (%s)", async (isAlive) => {
  const { sent } = await probing(255, () => isAlive);
  expect([sent.length, new Set(sent.slice(-300)).size]).toEqual([1_000, 255]);
});
