import { decode, encode, type Question } from "dns-packet";
import { expect, onTestFinished, test, vi } from "vitest";
import { daemonDns } from "../../../agent/containerizer/docker/daemon-dns.ts";
import type { Forward } from "../../../agent/dns/forwarder.ts";
import { leaderOf } from "../../../agent/dns/leader.ts";
import { candidateIps } from "../../../agent/dns/own-address.ts";
import { answerTask } from "../../../agent/dns/task-answer.ts";
import type { Find } from "../../../agent/dns/zone.ts";
import { err, ok } from "../../../worker/std/result.ts";
import { sample } from "./sample.ts";

const [OWN, THEIRS] = ["192.0.2.1", "192.0.2.2"];

const services: Find = Object.assign(
  async (label: string) =>
    ok(label === "db-shop" ? sample("/shop/db", [{ ip: OWN, port: 80 }]) : undefined),
  { leader: leaderOf(new URL(`http://${OWN}`)) },
);
const away: Find = async () => err("ECONNREFUSED");

const machineWith = (...names: string[]) =>
  vi.fn<Forward>(async (query) => {
    const { id, questions = [] } = decode(query);
    const known = questions.filter(({ name }) => names.includes(name));
    const answers = known.flatMap(({ name, type }) =>
      type === "A" ? { type, name, data: THEIRS } : [],
    );
    return encode({ id, type: "response", flags: known.length > 0 ? 0 : 3, questions, answers });
  });

/** The address, or else the response's code. */
async function ask(name: string, forward: Forward, find = services, type: Question["type"] = "A") {
  const query = encode({ id: 7, questions: [{ type, name }] });
  const response = await answerTask(query, "UDP", find, { forward, search: ["example.test"] });
  const { answers: [first] = [], flags = 0 } = decode(response ?? Buffer.of());
  return first?.type === "A" ? first.data : flags & 0xf;
}

const [NOERROR, SERVFAIL, NXDOMAIN] = [0, 2, 3];

test.each([
  ["web.marathon.mesos", NXDOMAIN],
  ["driver.spark.mesos", NXDOMAIN],
  ["slave.mesos", NOERROR],
  ["leader.mesos", OWN],
])("%s comes from the machine's resolver if that knows it", async (name, otherwise) => {
  expect(await ask(name, machineWith(name))).toBe(THEIRS);
  expect(await ask(name, machineWith(name), services, "AAAA")).toBe(NOERROR);
  expect(await ask(name, machineWith())).toBe(otherwise);
  expect(await ask(name, async () => undefined)).toBe(otherwise);
});

test("services and misses in a search domain are not forwarded", async () => {
  const machine = machineWith();
  expect(await ask("db-shop.marathon.mesos", machine)).toBe(OWN);
  for (const name of ["web.shop.group.mesos", "example.test.root.role-1.mesos"])
    expect(await ask(name, machine)).toBe(NXDOMAIN);
  expect(machine).not.toHaveBeenCalled();
});

test("a resolver that never responds does not keep a missing name waiting", async () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const asked = ask("web.marathon.mesos", () => new Promise(() => {}));
  await vi.advanceTimersByTimeAsync(1_500);
  expect(await asked).toBe(NXDOMAIN);
});

test("a short name gives way to a host in the machine's search domains", async () => {
  expect(await ask("db.shop.group.mesos", machineWith())).toBe(OWN);
  expect(await ask("db.shop.group.mesos", machineWith("db.example.test"))).toBe(NXDOMAIN);
});

test("an agent without endpoints leaves the machine's names working", async () => {
  const name = "web.marathon.mesos";
  expect(await ask(name, machineWith(name), away)).toBe(THEIRS);
  expect(await ask(name, machineWith(), away)).toBe(SERVFAIL);
  expect(await ask("host.shop.group.mesos", machineWith(), away)).toBe(NXDOMAIN);
});

test("Docker's DNS settings come from its file and its command line", () => {
  const files: Record<string, string> = { "/etc/docker/daemon.json": '{"dns": []}' };
  const read = () => daemonDns("/run/docker.sock", (path) => files[path]);
  expect(read()).toBeUndefined();
  files["/etc/docker/daemon.json"] = `{"dns": ["${OWN}"], "dns-search": ["."]}`;
  expect(read()).toEqual({ servers: [OWN], search: [] });
  files["/run/docker.pid"] = "7";
  files["/proc/7/cmdline"] = `dockerd\0-H\0fd://\0--dns\0${THEIRS}\0--config-file=/srv/d.json\0`;
  files["/srv/d.json"] = '{"dns-opts": ["ndots:2"]}';
  expect(read()).toEqual({ servers: [THEIRS], options: ["ndots:2"] });
});

test("the server's address avoids the ranges of clouds and node-local caches", () => {
  const ips = Array.from({ length: 500 }, (_, n) => candidateIps(`/nonexistent/${n}`)).flat();
  const thirds = ips.map((ip) => Number(ip.split(".")[2]));
  expect([Math.min(...thirds), Math.max(...thirds)]).toEqual([64, 93]);
});
