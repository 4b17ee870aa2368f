import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, expect, test } from "vitest";
import { takePort } from "../../../agent/api/port.ts";
import { type Listener, listen } from "../../../agent/api/server.ts";

let meta: string;
const opened: Listener[] = [];
const logged: string[] = [];
const log = (line: string): void => void logged.push(line);

beforeEach(() => {
  logged.length = 0;
  meta = mkdtempSync(join(tmpdir(), "rimrock-port-"));
});
afterEach(() => {
  for (const listener of opened.splice(0)) listener.close();
  rmSync(meta, { recursive: true, force: true });
});

const host = "127.0.0.1";

/** A port that another server holds. */
async function takenPort(): Promise<number> {
  const listener = await listen({ host, port: 0 });
  if (!listener.ok) throw new Error(listener.error);
  opened.push(listener.value);
  return listener.value.port;
}

async function take(port: number, isPortGiven: boolean): Promise<number | string> {
  const taken = await takePort({ listen: host, port, isPortGiven }, meta, log);
  if (!taken.ok) return taken.error;
  opened.push(taken.value);
  return taken.value.port;
}

test("a configured port that is taken is an error", async () => {
  const port = await takenPort();
  expect(await take(port, true)).toBe(
    `the agent API cannot listen on 127.0.0.1:${port}: EADDRINUSE; choose another port with --port`,
  );
});

test("if the default port is taken, the agent picks a free one and reuses it", async () => {
  const usual = await takenPort();
  const first = await take(usual, false);
  expect(first).not.toBe(usual);
  expect(readFileSync(join(meta, "api-port"), "utf8")).toBe(`${first}\n`);
  for (const listener of opened.splice(0)) listener.close();
  expect(await take(usual, false)).toBe(first);
  expect(logged).toEqual([]);
});

test("a previous port that is taken or unreadable is skipped", async () => {
  const last = await takenPort();
  writeFileSync(join(meta, "api-port"), `${last}\n`);
  expect(await take(last, false)).toEqual(expect.any(Number));
  writeFileSync(join(meta, "api-port"), "99999");
  expect(await take(last, false)).toEqual(expect.any(Number));
});

test.each([
  { isPortGiven: false, why: /because \d+ is in use/ },
  { isPortGiven: true, why: /as set by --port/ },
])("a change of port is logged: $why", async ({ isPortGiven, why }) => {
  const last = await takenPort();
  writeFileSync(join(meta, "api-port"), `${last}\n`);
  const port = await take(0, isPortGiven);
  expect(logged).toEqual([expect.stringContaining(`moved from port ${last} to ${port}`)]);
  expect(logged[0]).toMatch(why);
});

test("an address that is not this machine's is refused, with any port", async () => {
  const taken = await takePort({ listen: "192.0.2.1", port: 5051, isPortGiven: false }, meta, log);
  expect(taken).toMatchObject({ ok: false, error: expect.stringContaining("EADDRNOTAVAIL") });
});
