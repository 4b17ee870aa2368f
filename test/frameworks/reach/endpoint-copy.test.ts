import { expect, test, vi } from "vitest";
import { EndpointCopy, UNKNOWN } from "../../../agent/endpoints/copy.ts";
import type { EndpointSource } from "../../../worker/frameworks/built-in.ts";
import { EndpointTable, TABLE_LENGTH } from "../../../worker/frameworks/host/endpoint-table.ts";
import {
  EndpointLog,
  messageOf,
  NO_VERSION,
  STEP_LENGTH,
} from "../../../worker/protocol/link/endpoint-log.ts";
import { prng } from "../../../worker/std/prng.ts";

/** The number of instances, by service. */
type Sizes = Map<string, number>;

const host = { hostname: "h".repeat(3_000), agentIp: "192.0.2.1", ip: "192.0.2.1", addresses: [] };
const source: EndpointSource<Sizes> = {
  services: (sizes) => sizes.keys(),
  touchedBy: () => [],
  lengthOf: (sizes, id) => (id === "/huge" && sizes.has(id) ? TABLE_LENGTH : (sizes.get(id) ?? 0)),
  service: (sizes, id) => (sizes.has(id) ? { number: 1, ports: [] } : undefined),
  instances: (sizes, id) =>
    new Map(Array.from({ length: sizes.get(id) ?? 0 }, (_, n) => [`i${n}`, host])),
};

function sizeIn(copy: EndpointCopy, id: string) {
  const found = copy.find(id.slice(1));
  return typeof found === "object" ? found.instances.length : found;
}

test("slow readers see only tables that existed, and end at the last, whatever recurs", () => {
  const random = prng(1);
  const ids = ["/a", "/b"];
  const sizes: Sizes = new Map();
  const table = new EndpointTable(source, sizes, "salt");
  const log = new EndpointLog();
  const shown = () => String(ids.map((id) => sizes.get(id)));
  const existed = new Set([shown(), String([UNKNOWN, UNKNOWN])]);
  const copies = Array.from({ length: 3 }, () => new EndpointCopy(expect.fail));
  const poll = (copy: EndpointCopy): string => {
    const { version = NO_VERSION } = copy;
    if (!log.after(version) && !log.after(NO_VERSION)) log.extend(table.all(), table.version);
    const steps = log.after(version, STEP_LENGTH) ?? log.after(NO_VERSION, STEP_LENGTH);
    copy.take(messageOf(version, steps ?? []));
    return String(ids.map((id) => sizeIn(copy, id)));
  };
  for (let round = 0; round < 150; round++) {
    const id = ids[random.below(2)] ?? "";
    if (random.below(4) === 0) sizes.delete(id);
    else sizes.set(id, 12 * random.below(3));
    existed.add(shown());
    log.extend(table.update([id]), table.version);
    for (const [slowness, copy] of copies.entries())
      if (random.below(slowness + 1) === 0) expect(existed).toContain(poll(copy));
  }
  for (const copy of copies) {
    for (let polls = 0; polls < 100 && copy.version !== table.version; polls++) poll(copy);
    expect(poll(copy)).toBe(shown());
  }
  expect(new EndpointTable(source, sizes, "salt").version).toBe(table.version);
});

test("the log forgets its oldest steps", () => {
  const log = new EndpointLog();
  const changes = " ".repeat(STEP_LENGTH);
  for (let n = 0; n < 100; n++) log.extend([{ from: `${n}`, to: `${n + 1}`, changes }], `${n + 1}`);
  expect([log.after("0"), log.after("50")?.length]).toEqual([undefined, 50]);
});

test("a service that does not fit is left to reading, and displaces no other", () => {
  const sizes: Sizes = new Map(Object.entries({ "/a": 1, "/huge": 1, "/b": 1 }));
  const table = new EndpointTable(source, sizes, "salt");
  const copy = new EndpointCopy(expect.fail);
  copy.take(messageOf(NO_VERSION, table.all()));
  expect(["/a", "/huge", "/b"].map((id) => sizeIn(copy, id))).toEqual([1, UNKNOWN, 1]);
  sizes.delete("/huge");
  copy.take(messageOf(NO_VERSION, table.update(["/huge"])));
  expect(sizeIn(copy, "/huge")).toBeUndefined();
});

test.each([
  { base: "", changes: ["{"] },
  { base: "", changes: ["[1]"] },
  { base: "", changes: ['[["/a","",1]]'] },
  { base: "other", changes: [] },
])("an agent stops following after the invalid changes %j", (invalid) => {
  const log = vi.fn();
  const copy = new EndpointCopy(log);
  copy.take({ base: "", version: "1", changes: ["[]"] });
  copy.take({ ...invalid, version: "2" });
  copy.drop();
  expect([copy.version, copy.find("a")]).toEqual([undefined, UNKNOWN]);
  expect(log.mock.calls).toEqual([[expect.stringContaining("invalid service endpoints")]]);
});

test("after an outage, an emptied service keeps its instances for a while, but no other does", () => {
  const copy = new EndpointCopy(expect.fail);
  const push = (sizes: Readonly<Record<string, number>>): void => {
    const table = new EndpointTable(source, new Map(Object.entries(sizes)), "salt");
    copy.take(messageOf(NO_VERSION, table.all()));
  };
  const shown = () => ["/emptied", "/shrunk", "/deleted"].map((id) => sizeIn(copy, id));
  push({ "/emptied": 2, "/shrunk": 2, "/deleted": 2 });
  const release = copy.keepEmptied();
  push({ "/emptied": 0, "/shrunk": 1 });
  expect(shown()).toEqual([2, 1, undefined]);
  release();
  expect(shown()).toEqual([0, 1, undefined]);
});

test("during an outage, a service that has just lost its last instance shows it again", () => {
  vi.useFakeTimers();
  const copy = new EndpointCopy(expect.fail);
  const push = (sizes) =>
    copy.take(
      messageOf("", new EndpointTable(source, new Map(Object.entries(sizes)), "salt").all()),
    );
  const shown = () => ["/old", "/emptied", "/shrunk", "/deleted"].map((id) => sizeIn(copy, id));
  push({ "/old": 1, "/emptied": 1, "/shrunk": 2, "/deleted": 1 });
  push({ "/old": 0, "/emptied": 1, "/shrunk": 2, "/deleted": 1 });
  vi.advanceTimersByTime(600_000);
  push({ "/old": 0, "/emptied": 0, "/shrunk": 1 });
  const hide = copy.showDeparted();
  expect(shown()).toEqual([0, 1, 1, undefined]);
  copy.showDeparted()();
  expect(shown(), "another caller still sees an outage").toEqual([0, 1, 1, undefined]);
  hide();
  expect(shown()).toEqual([0, 0, 1, undefined]);
  vi.useRealTimers();
});

test("it keeps showing it if the outage began soon after an earlier one", () => {
  const copy = new EndpointCopy(expect.fail);
  const push = (size) =>
    copy.take(messageOf("", new EndpointTable(source, new Map([["/a", size]]), "salt").all()));
  push(1);
  const release = copy.keepEmptied();
  push(0);
  const hide = copy.showDeparted();
  release();
  expect(sizeIn(copy, "/a")).toBe(1);
  hide();
  expect(sizeIn(copy, "/a")).toBe(0);
});

test("it does not if another service has taken that instance's address", () => {
  const copy = new EndpointCopy(expect.fail);
  const at = { ...host, addresses: [{ ip: "192.0.2.1", port: 31_000 }] };
  const instances = (sizes, id) => new Map(sizes.get(id) ? [["i", at]] : []);
  for (const sizes of [{ "/a": 1 }, { "/a": 0, "/b": 1 }]) {
    const table = new EndpointTable({ ...source, instances }, new Map(Object.entries(sizes)), "s");
    copy.take(messageOf("", table.all()));
  }
  copy.showDeparted();
  expect(sizeIn(copy, "/a")).toBe(0);
});

test("of two departed services with one address, only the later one returns", () => {
  const copy = new EndpointCopy(expect.fail);
  const at = { ...host, addresses: [{ ip: "192.0.2.1", port: 31_000 }] };
  const instances = (sizes, id) => new Map(sizes.get(id) ? [["i", at]] : []);
  for (const sizes of [{ "/a": 1 }, { "/a": 0, "/b": 1 }, { "/a": 0, "/b": 0 }]) {
    const table = new EndpointTable({ ...source, instances }, new Map(Object.entries(sizes)), "s");
    copy.take(messageOf("", table.all()));
  }
  copy.showDeparted();
  expect([sizeIn(copy, "/a"), sizeIn(copy, "/b")]).toEqual([0, 1]);
});

test("a service without room in the table keeps its names in its project", () => {
  const own = { aliases: ["api"], published: [], running: [], ready: [] };
  const service = () => ({ number: 1, role: "shop", ports: [], private: own });
  const sizes = new Map([
    ["/small", 1],
    ["/huge", 1],
  ]);
  const copy = new EndpointCopy(() => {});
  copy.take(messageOf("", new EndpointTable({ ...source, service }, sizes, "salt").all()));
  expect(copy.list()?.[1]).toMatchObject({ service: "UNKNOWN", role: "shop", private: own });
});
