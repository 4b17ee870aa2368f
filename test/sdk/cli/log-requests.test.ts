/** `logs` against the agent's real API: what it prints, and how many requests that takes. */
import { randomBytes } from "node:crypto";
import { rmSync, symlinkSync, truncateSync, utimesSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { Readable } from "node:stream";
import { expect, onTestFinished, test } from "vitest";
import { LOG_PIECE_BYTES } from "../../../worker/protocol/files/log-stream.ts";
import { readFirstPieces } from "../../../worker/sdk/task-io/log-stream.ts";
import { readLog } from "../../../worker/sdk/task-io/read-log.ts";
import { lab, PATH } from "../../agent/api/log-lab.ts";
import { openProject } from "../../frameworks/api/project.ts";
import { app } from "../../frameworks/api/shell.ts";
import { FakeCli } from "./fake-cli.ts";

/** The service /web, whose sandbox is the lab's. */
async function talker(options = {}) {
  const agent = lab(options);
  const { cluster, operator } = await openProject();
  await cluster.until(operator.services.deploy({ id: "/web", cmd: "web", cpus: 0.1, mem: 32 }));
  await cluster.advance(5_000);
  const put = (name: string, data: string | Uint8Array, timeMs = 0): void => {
    writeFileSync(join(agent.sandbox, name), data);
    utimesSync(join(agent.sandbox, name), timeMs / 1_000, timeMs / 1_000);
  };
  put("stderr", "");
  const start = (line: string, onAgentCall = (): void => {}) => {
    const cli = new FakeCli();
    /** Those before the first output. */
    const requests: string[] = [];
    cli.master.other = async (request) => {
      const path = new URL(request.url).pathname.replace(/^\/agent\/.*/, "agent");
      if (cli.both.length === 0) requests.push(path);
      if (path !== "agent") return await cluster.fetch(request);
      const folder = PATH.replace("/stdout", "");
      const body = (await request.text()).replace(/\/frameworks\/.*\/runs\/[^/"]+/, folder);
      const { url, method, headers } = request;
      onAgentCall();
      return await agent.transport.send(new Request(url, { method, headers, body }), agent.signal);
    };
    const shows = (text: string) => expect.poll(() => String(cli.both)).toBe(text);
    const ended = cli.run(...line.split(" "));
    if (line.includes("-f")) onTestFinished(() => cli.interrupt());
    return { cli, requests, shows, ended };
  };
  const print = async (line: string, onAgentCall?: () => void): Promise<Buffer> => {
    const { cli, ended } = start(line, onAgentCall);
    expect(await ended, cli.err).toBe(0);
    return cli.both;
  };
  return { ...agent, cluster, services: operator.services, put, start, print };
}

/** Lines 1 to 6, written in that order, a second apart. A rotation has split line 3. */
async function rotatedTalker() {
  const it = await talker();
  it.put("stdout.1", "1\n3", 3_000);
  it.put(".stdout.1.times", "2 1000\n");
  it.put("stdout", "\n4\n6\n", 6_000);
  it.put(".stdout.times", "1 3000\n3 4000\n");
  it.put("stderr", "2\n5\n", 5_000);
  it.put(".stderr.times", "2 2000\n");
  return it;
}

const SEARCHES = ["/tasks/search", "/tasks/search"];
const VIEWS = [
  ["", "1\n2\n3\n4\n5\n6\n"],
  [" --tail 1", "5\n6\n"],
  [" --tail 3", "2\n3\n4\n5\n6\n"],
  [" --tail 9", "1\n2\n3\n4\n5\n6\n"],
  [" --since 1970-01-01T00:00:03.500Z", "4\n5\n6\n"],
  [" --since 1970-01-01T00:00:01.500Z --tail 2", "2\n4\n5\n6\n"],
];

test.each(VIEWS)("logs%s takes one call to the agent", async (flags, text) => {
  const it = await rotatedTalker();
  const { cli, requests, ended } = it.start(`logs web${flags}`);
  expect([await ended, String(cli.both)]).toEqual([0, text]);
  expect(requests).toEqual([...SEARCHES, "agent"]);
  expect(it.link.requests).toBe(1);
});

test.each(VIEWS)("logs -f%s prints after one call to the agent", async (flags, text) => {
  const it = await rotatedTalker();
  const { requests, shows } = it.start(`logs -f web${flags}`);
  await shows(text);
  // Two requests at once in each round, so the second round needs no new connection.
  expect(requests.slice(0, 2)).toEqual(SEARCHES);
  expect(requests.slice(2).sort()).toEqual(["/tasks/search", "agent"]);
  it.write("7\n");
  await shows(`${text}7\n`);
  expect(it.link.requests).toBe(3);
});

test.each(VIEWS)("logs%s prints the same from an agent that is too old", async (flags, text) => {
  const it = await rotatedTalker();
  it.link.isOld = true;
  expect(String(await it.print(`logs web${flags}`))).toBe(text);
});

test("--tail 0 prints only what follows, and does not ask for older marks", async () => {
  const it = await rotatedTalker();
  const { shows } = it.start("logs -f web --tail 0");
  await expect.poll(() => it.link.open.size).toBe(2);
  it.write("7\n");
  await shows("7\n");
  const place = { agentId: "a", path: PATH };
  const [first] = await readFirstPieces(it.operator, place, { tail: 0, signal: it.signal });
  expect(first?.marks.map(({ size }) => size)).toEqual([6, 10]);
});

test("a long log ends where it ended at the first call, also across a rotation", async () => {
  const it = await talker({ bytesMax: 2 * LOG_PIECE_BYTES });
  const data = randomBytes(3 * LOG_PIECE_BYTES);
  it.write(data);
  const printed = await it.print("logs web --stdout", () => {
    if (it.link.requests !== 1) return;
    it.write("later");
    void it.rotate();
  });
  expect([printed.equals(data), it.link.requests]).toEqual([true, 2]);
});

test("a tail is found beyond one piece", async () => {
  const it = await talker();
  const long = `${"x".repeat(2 * LOG_PIECE_BYTES)}\n`;
  it.write(`1\n${long}3\n`);
  expect(String(await it.print("logs web --stdout --tail 2")) === `${long}3\n`).toBe(true);
  expect(it.link.requests).toBe(2);
});

test("the agent leaves a search through megabytes or many files to the client", async () => {
  const it = await talker();
  const first = (tail?: number) =>
    readFirstPieces(it.operator, { agentId: "a", path: PATH }, { tail, signal: it.signal });
  truncateSync(join(it.sandbox, "stdout"), 5 * 1024 * 1024);
  expect(await first(1)).toEqual([]);
  it.put("stdout", "");
  for (let number = 1; number < 10; number++) it.put(`stdout.${number}`, `${number}\n`, number);
  expect(await first()).toHaveLength(1);
  it.put("stdout.10", "10\n");
  expect(await first()).toEqual([]);
  expect(String(await it.print("logs web --tail 2"))).toBe("2\n1\n");
});

test("samples that link out of the sandbox are not read", async () => {
  const it = await talker();
  it.put("stdout", "one\n", 9_000);
  it.put("../outside", "2 1234\n");
  symlinkSync("../outside", join(it.sandbox, ".stdout.times"));
  const place = { agentId: "a", path: PATH };
  const [first] = await readFirstPieces(it.operator, place, { signal: it.signal });
  expect(first?.marks).toEqual([{ size: 4, timeMs: 9_000 }]);
});

test.each([
  ["stdout", "2\n5\n"],
  ["stderr", "1\n3\n4\n6\n"],
])("a missing %s is reported, and the other stream is printed", async (name, text) => {
  const it = await rotatedTalker();
  rmSync(join(it.sandbox, name));
  rmSync(join(it.sandbox, `${name}.1`), { force: true });
  const { cli, ended } = it.start("logs web");
  expect(await ended).toBe(1);
  expect(String(cli.both)).toMatch(new RegExp(`^${text}.*the ${name} .* was not found.*\n$`));
});

test("only the permission for stdout extends to stderr", async () => {
  const it = await talker();
  it.put("my-stdout", "");
  it.put("my-stderr", "");
  const place = { agentId: "a", path: PATH.replace(/stdout$/, "my-stdout") };
  const view = { withStderr: true, signal: it.signal };
  expect(await readFirstPieces(it.operator, place, view)).toHaveLength(1);
});

test("following a task that has exited takes no second call", async () => {
  const it = await talker();
  it.write("one\n");
  await it.exit();
  const place = { agentId: "a", path: PATH };
  const [first] = await readFirstPieces(it.operator, place, { signal: it.signal });
  const options = { first, follow: true, signal: it.signal, ended: new Promise<void>(() => {}) };
  await Readable.from(readLog(it.operator, { ...place, path: "/c/stdout" }, options)).toArray();
  expect(it.link.requests).toBe(1);
});

test("the long logs of many tasks are printed without holding a stream each", async () => {
  const it = await talker();
  const web = { id: "/web", cmd: "web", cpus: 0.1, mem: 32, instances: 2 };
  await it.cluster.until(it.services.deploy(web));
  await it.cluster.advance(5_000);
  it.write(`${"x".repeat(4 * LOG_PIECE_BYTES)}\n`);
  const printed = await it.print("service logs web --stdout");
  expect([String(printed).split("\n").length, it.link.streams]).toEqual([3, 0]);
});

test("a deleted service's name means the group that has replaced it", async () => {
  const it = await talker();
  await it.cluster.until(it.services.delete("/web"));
  await it.cluster.advance(60_000);
  await it.cluster.until(it.services.deploy(app("/web/api", { cmd: "api" })));
  await it.cluster.advance(5_000);
  it.write("one\n");
  expect(String(await it.print("logs web"))).toMatch(/^api\/\w+ \| one\n$/);
});
