/** The agent's side of access: its options, its key file, and the pauses that it is asked for. */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { logIn } from "../../agent/host/link/login.ts";
import { keyFile, newMachineKey } from "../../agent/host/link/machine-key.ts";
import { Session } from "../../agent/host/link/session.ts";
import type { Runtime, Transport } from "../../agent/host/ports.ts";
import { readHeaders, revealHeaders } from "../../agent/http-client/headers.ts";
import { readCommandLine } from "../../agent/options/config.ts";
import type * as link from "../../worker/protocol/link/messages.ts";
import { err, ok } from "../../worker/std/result.ts";
import { Secret } from "../../worker/std/secret.ts";

const tokenOf = (kind: string) =>
  `hush.${Buffer.from(JSON.stringify({ kind })).toString("base64url")}.hush`;
const read = (args: string[], env = {}, file = "") =>
  JSON.stringify(
    readCommandLine({
      args: ["--master", "http://127.0.0.1:1", ...args],
      env,
      readFile: () => ok(file),
    }),
  );

test("a join token comes from the line, a variable or the file, and does not print itself", () => {
  const join = tokenOf("join");
  for (const config of [
    read(["--join", join]),
    read([], { RIMROCK_AGENT_JOIN: `${join}\r` }),
    read(["--config", "f"], {}, JSON.stringify({ join })),
  ]) {
    expect(config).toContain('"joinToken":"[secret]"');
  }
});

test.each([
  ["--join", tokenOf("admin"), "", "is not a join token"],
  ["--join", "hush", "", "is not a join token"],
  ["--header", "A: hush", "", "takes @FILE"],
  ["--header", "@f", "# hush\n", "contains no headers"],
  ["--header", "@f", "A: b\nhush", "line 2 is not in the form"],
  ["--header", "@f", "A: hush\u00e9", "not printable ASCII"],
  ["--header", "@f", "Authorization: hush", "which Rimrock reserves"],
])("%s %s (%j) is refused without being quoted", (option, value, file, sentence) => {
  const outcome = read([option, value], {}, file);
  expect(outcome).toContain(sentence);
  expect(outcome).not.toContain("hush");
});

test("a header in a file overrides the one in the variable", () => {
  const headers = readHeaders({
    options: ["@f"],
    env: { RIMROCK_HEADERS: "A: 1\r\nB: 2" },
    readFile: () => ok("b:3:4 \n"),
  });
  expect(headers.ok && revealHeaders(headers.value)).toEqual({ a: "1", b: "3:4" });
});

test("a key file that cannot be written, or is corrupt, is reported by its path", () => {
  const work = mkdtempSync(join(tmpdir(), "rimrock-key-"));
  onTestFinished(() => rmSync(work, { recursive: true }));
  const path = join(work, "meta/machine-key");
  expect(keyFile(work).read()).toEqual(ok(undefined));
  expect(keyFile(work).write(newMachineKey())).toEqual(err(`cannot write ${path}: ENOENT`));
  mkdirSync(join(work, "meta"));
  writeFileSync(path, '{"pem":"');
  expect(keyFile(work).read()).toEqual(err(expect.stringContaining(`${path} is corrupt`)));
});

test("an agent with a join token goes on without credentials at an older control plane", async () => {
  const body = '{"code":"NOT_FOUND","message":""}';
  const outcome = await logIn({
    poster: { post: async () => err({ code: "STATUS", status: 404, body }), close: () => {} },
    keys: { read: () => ok(undefined), write: () => err("no key is needed") },
    joinToken: new Secret("token"),
    hostname: "a",
    agentId: () => undefined,
    log: () => {},
  });
  expect(outcome).toMatchObject(ok({ type: "NONE" }));
});

test("polls and reports wait for as long as a 429 asks", () => {
  const delaysMs: number[] = [];
  const inputs: string[] = [];
  const registered = ok({ agent_id: { value: "a" }, relay_id: "relay-1" });
  const limited = err({ code: "FAILED", why: "429", waitMs: 7_000 });
  // The casts leave out what the session does not use here.
  const transport: Partial<Transport> = {
    abort: () => {},
    send: ({ verb }, done) => done((verb === "register" ? registered : limited) as never),
  };
  const after = (delayMs: number) => {
    delaysMs.push(delayMs);
    return () => {};
  };
  const runtime: Partial<Runtime> = { log: () => {}, random: () => 0, nowMs: () => 0, after };
  const session = new Session(transport as Transport, runtime as Runtime, ({ type }) =>
    inputs.push(type),
  );
  session.register(() => ({}) as link.RegisterRequest);
  session.poll(0n);
  session.report({
    type: "REPORT",
    reportNumber: 1,
    updates: [],
    executorExits: [],
    executorMessages: [],
  });
  expect([inputs, delaysMs]).toEqual([["REGISTERED"], [7_050, 7_050]]);
});
