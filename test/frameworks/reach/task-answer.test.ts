import { decode, encode, type Question } from "dns-packet";
import { expect, onTestFinished, test, vi } from "vitest";
import { daemonDns } from "../../../agent/containerizer/docker/daemon-dns.ts";
import type { Forward } from "../../../agent/dns/forwarder.ts";
import { leaderOf } from "../../../agent/dns/leader.ts";
import { candidateIps } from "../../../agent/dns/own-address.ts";
import { searchDomainOf } from "../../../agent/dns/search-domain.ts";
import { serviceVariables } from "../../../agent/dns/service-variables.ts";
import { answerTask } from "../../../agent/dns/task-answer.ts";
import type { Find } from "../../../agent/dns/zone.ts";
import { err, ok } from "../../../worker/std/result.ts";
import { sample } from "./sample.ts";

const [OWN, THEIRS] = ["192.0.2.1", "192.0.2.2"];

const services: Find = Object.assign(
  async (label: string) =>
    ok(
      {
        "db-shop": sample("/shop/db", [{ ip: OWN, port: 80 }]),
        "idle-shop": sample("/shop/idle", []),
      }[label],
    ),
  { leader: leaderOf(new URL(`http://${OWN}`)) },
);
const away: Find = async () => err("ECONNREFUSED");

const machineWith = (...names: string[]) =>
  vi.fn<Forward>(async (query) => {
    const { id, questions = [] } = decode(query);
    const known = questions.filter(({ name }) => names.includes(name) || names.includes("*"));
    const answers = known.flatMap(({ name, type }) =>
      type === "A" ? { type, name, data: THEIRS } : [],
    );
    return encode({ id, type: "response", flags: known.length > 0 ? 0 : 3, questions, answers });
  });

/** The address, or else the response's code. */
async function ask(name: string, forward: Forward, find = services, type: Question["type"] = "A") {
  const query = encode({ id: 7, questions: [{ type, name }] });
  const response = await answerTask(query, "UDP", find, { forward, search: ["example.test"] });
  const { answers = [], flags = 0 } = decode(response ?? Buffer.of());
  return answers.find((it) => it.type === "A")?.data ?? flags & 0xf;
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

test.each([
  ["db.shop.group.mesos", "A", OWN],
  ["db.shop.group.mesos", "AAAA", NOERROR],
  ["3.db.shop.group.mesos", "A", NXDOMAIN],
  ["idle.shop.group.mesos", "A", NOERROR],
  ["db-shop.marathon.mesos", "A", OWN],
  ["3.db-shop.marathon.mesos", "A", NXDOMAIN],
  ["_none._db-shop._tcp.marathon.mesos", "SRV", NXDOMAIN],
  ["idle-shop.marathon.mesos", "A", NOERROR],
  ["idle-shop.marathon.mesos.shop.group.mesos", "A", NXDOMAIN],
  ["idle-shop.marathon.mesos.example.test", "A", NXDOMAIN],
])("the cluster alone answers for %s %s", async (name, type, answer) => {
  const machine = machineWith("*");
  expect(await ask(name, machine, services, type)).toBe(answer);
  expect(machine).not.toHaveBeenCalled();
});

test("a resolver that never responds does not keep a missing name waiting", async () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const asked = ask("web.marathon.mesos", () => new Promise(() => {}));
  await vi.advanceTimersByTimeAsync(1_500);
  expect(await asked).toBe(NXDOMAIN);
});

test.each(["nas", "0.nas"])("the agent searches the machine's domains for %s", async (typed) => {
  const [name, machine] = [`${typed}.shop.group.mesos`, machineWith(`${typed}.example.test`)];
  expect(await ask(name, machine)).toBe(THEIRS);
  expect(await ask(name, machine, services, "AAAA")).toBe(NOERROR);
  expect(await ask(name, machineWith())).toBe(NXDOMAIN);
  expect(await ask(name, async () => undefined)).toBe(SERVFAIL);
  expect(await ask(name, machine, away)).toBe(THEIRS);
  expect(await ask(name, machineWith("*"), away)).toBe(SERVFAIL);
});

test("another team's service hides a wildcard, but no real host", async () => {
  const name = `db.${searchDomainOf("/shop/web", undefined, "red")}`;
  expect(await ask(name, machineWith("db.example.test"))).toBe(THEIRS);
  for (const machine of [machineWith(), machineWith("*")])
    expect(await ask(name, machine)).toBe(OWN);
});

test("a wildcard does not get the name of a service that is still on its way to the agent", async () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const arrivalMs = Date.now() + 900;
  const find = async (label) => (Date.now() < arrivalMs ? ok(undefined) : services(label));
  const asked = ["db", "wiki"].map((it) => ask(`${it}.shop.group.mesos`, machineWith("*"), find));
  await vi.runAllTimersAsync();
  expect(await Promise.all(asked)).toEqual([OWN, THEIRS]);
});

test("a machine can search marathon.mesos", async () => {
  const query = encode({ questions: [{ type: "A", name: "db-shop.root.mesos" }] });
  const upstream = { forward: machineWith(), search: ["marathon.mesos"] };
  expect(decode(await answerTask(query, "UDP", services, upstream)).answers[1].data).toBe(OWN);
});

test("a task that names services gets their variables, or the reason why not", async () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  expect(await serviceVariables("shop/db, /shop/db", services)).toEqual(
    ok({
      RIMROCK_SERVICE_DB_HOST: OWN,
      RIMROCK_SERVICE_DB_PORT: "80",
      RIMROCK_SERVICE_DB_PORT_HTTP: "80",
    }),
  );
  const failing = [
    serviceVariables("/shop/idle", services),
    serviceVariables("/db-shop", services),
    serviceVariables("/shop/db", away),
  ];
  await vi.runAllTimersAsync();
  expect((await Promise.all(failing)).map(({ error }) => error)).toEqual(
    ["no ready instance", "not a service", "ECONNREFUSED"].map((it) => expect.stringContaining(it)),
  );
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
