/** `rimrock.Client` without a cluster. It must find the same address and login as the CLI. */
import { mkdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { join } from "node:path";
import { afterAll, expect, onTestFinished, test } from "vitest";
import { defineCommand } from "../../agent/cli/toolkit/command.ts";
import { parseCommandLine } from "../../agent/cli/toolkit/command-line/parse.ts";
import { chooseTarget, connect } from "../../agent/cli/toolkit/connection/target.ts";
import { inProcessTransport } from "../../worker/sdk/transport.ts";
import { endEverything, newFolder, ROOT, succeed, textOf } from "../e2e/harness.ts";
import { python } from "./python/programs.ts";

afterAll(endEverything);

function homeWith(contexts: unknown): string {
  const home = newFolder();
  mkdirSync(join(home, ".config/rimrock"), { recursive: true });
  writeFileSync(join(home, ".config/rimrock/contexts.json"), JSON.stringify(contexts));
  return home;
}

const [A, B, LOCAL] = ["https://a.example", "http://b.example:81", "http://127.0.0.1:5050"];
const admin = `e30.${Buffer.from('{"kind":"admin"}').toString("base64url")}.x`;
const tokenFile = join(newFolder(), "token");
writeFileSync(tokenFile, "filed\n");
const HOME = homeWith({
  current: "blue",
  contexts: [
    { name: "other", url: `${A}/c/blue`, token: "other" },
    { name: "blue", url: `${A}/c/blue`, token: "blue", headers: { "X-Gate": "g" }, ca: "/ca" },
    { name: "admin", url: A, token: admin },
    { name: "b", url: B, principal: "p", secret: "s" },
    { name: "file", url: `${B}/c/f`, tokenFile },
  ],
});
const blue = (url: string, token = "blue") => [url, `Bearer ${token}`, "g", "/ca"];
const plain = (url: string, token?: string) => [url, token ? `Bearer ${token}` : null, null, null];
const basic = (url: string) => [url, `Basic ${btoa("p:s")}`, null, null];
const BLUE = `${A}/c/blue`;

/** Arguments, variables, and the URL, Authorization, X-Gate and CA that follow. */
const CASES: readonly [Record<string, string>, Record<string, string>, unknown][] = [
  [{}, { HOME: newFolder() }, plain(LOCAL)],
  [{}, { HOME: "" }, plain(LOCAL)],
  [{}, {}, blue(BLUE)],
  [{}, { HOME: "", XDG_CONFIG_HOME: join(HOME, ".config") }, blue(BLUE)],
  [{}, { XDG_CONFIG_HOME: "relative", RIMROCK_MASTER: "", RIMROCK_TOKEN: "" }, blue(BLUE)],
  [{}, { RIMROCK_TOKEN: "given" }, blue(BLUE, "given")],
  [{}, { RIMROCK_TOKEN_FILE: tokenFile }, blue(BLUE, "filed")],
  [{}, { RIMROCK_HEADERS: "x-gate: h", RIMROCK_CA: "/own" }, [BLUE, "Bearer blue", "h", "/own"]],
  [{}, { RIMROCK_CONTEXT: "b" }, basic(B)],
  [{}, { RIMROCK_CONTEXT: "b", RIMROCK_TOKEN: "given" }, plain(B, "given")],
  [{}, { RIMROCK_CONTEXT: "file" }, plain(`${B}/c/f`, "filed")],
  [{}, { RIMROCK_CONTEXT: "other", RIMROCK_MASTER: "b.example:81" }, basic(B)],
  [{}, { RIMROCK_MASTER: "https://c.example" }, plain("https://c.example")],
  [{}, { RIMROCK_MASTER: "http://a.example/c/blue" }, plain("http://a.example/c/blue")],
  [{ master: `${BLUE}/` }, { RIMROCK_MASTER: B }, blue(BLUE)],
  [{ master: "https://A.example:443/c/blue" }, {}, blue(BLUE)],
  [{ cluster: "red" }, {}, plain(`${A}/c/red`, admin)],
  [{ cluster: "red", master: B }, {}, basic(`${B}/c/red`)],
  [{ cluster: "red", context: "blue" }, {}, blue(`${A}/c/red`)],
  [
    { context: "b" },
    { RIMROCK_MASTER: A, RIMROCK_TOKEN: "t", RIMROCK_HEADERS: "X-Gate: h" },
    basic(B),
  ],
  [{ context: "b", master: A }, {}, "refused"],
  [{ context: "none" }, {}, "refused"],
  [{ cluster: "Red" }, {}, "refused"],
  [{}, { RIMROCK_PRINCIPAL: "p" }, "refused"],
  [{}, { RIMROCK_TOKEN: "t", RIMROCK_TOKEN_FILE: tokenFile }, "refused"],
  [{}, { HOME: homeWith({ contexts: [{ name: "x", url: A, token: 1 }] }) }, "refused"],
  [{}, { HOME: homeWith([]) }, "refused"],
];
const cases = CASES.map(([args, env]) => ({ args, env: { HOME, ...env } }));
const expected = CASES.map(([, , outcome]) => outcome);

test("the CLI follows the table", async () => {
  const command = defineCommand({ name: "x", summary: "", flags: {}, run: async () => 0 });
  const outcomeOf = async ({ args, env: environment }) => {
    const flags = Object.entries(args).map(([name, value]) => `--${name}=${value}`);
    const parsed = parseCommandLine(["x", ...flags], [command], environment);
    const { target } = chooseTarget({ ...parsed.value, environment });
    let sent: Request;
    const transport = inProcessTransport((request) => {
      sent = request;
      return Response.json({});
    });
    await connect(target, () => transport).operator.runs.list();
    const headers = ["Authorization", "X-Gate"].map((name) => sent.headers.get(name));
    return [sent.url.replace(/\/runs$/, ""), ...headers, target.ca ?? null];
  };
  const outcomes = cases.map((it) => outcomeOf(it).catch(() => "refused"));
  expect(await Promise.all(outcomes)).toEqual(expected);
});

test("the Python client follows the table", async () => {
  const ran = python([join(ROOT, "test/compat/python/login.py"), JSON.stringify(cases)]);
  const outcomes = (await succeed(ran)).out.map((line) => JSON.parse(line));
  const normal = (it) => it.map?.((x, at) => (at ? x : new URL(x).href.replace(/\/$/, ""))) ?? it;
  expect(outcomes.map(normal)).toEqual(expected);
});

test("programs renew a single sign-on in turn, and say when it has ended", async () => {
  let [number, isOver] = [0, false];
  const server = createServer(({ url, headers }, response) => {
    if (url !== "/session/token") return response.end("{}");
    // Like a provider, it accepts each token only once.
    if (isOver || headers.authorization !== `Bearer t${number++}`)
      return response.writeHead(401).end("Expired.");
    setTimeout(() => response.end(JSON.stringify({ token: `t${number}`, refresh_in: 0 })), 20);
  });
  await new Promise((resolve) => server.listen(0, "127.0.0.1", resolve));
  onTestFinished(() => void server.close());
  const [url, session] = [`http://127.0.0.1:${server.address().port}`, join(newFolder(), "s")];
  writeFileSync(session, "t0");
  // The lock of a process that has died.
  writeFileSync(`${session}.lock`, String(2 ** 22 + 1));
  const contexts = [{ name: "s", url, issuer: "sso", tokenFile: session }];
  const env = { HOME: homeWith({ current: "s", contexts }), XDG_CONFIG_HOME: "" };
  const script = `import rimrock; c = rimrock.Client()\nfor _ in range(5): c.api.call("GET", "/")`;
  await succeed(python(["-c", script], env));
  await Promise.all([1, 2, 3].map(() => succeed(python(["-c", script], env))));
  expect([readFileSync(session, "utf8"), statSync(session).mode & 0o777]).toEqual(["t20", 0o600]);
  isOver = true;
  const late = python(["-c", `import rimrock; rimrock.Client().get(1)`], env);
  await late.ended;
  expect(textOf(late)).toMatch(/RimrockError: Expired.*run: rimrock login \S+ --issuer sso$/);
});

test("`submit` repeats its key after a lost response, and kills the run at Ctrl-C", async () => {
  const requests: string[] = [];
  const server = createServer(({ url }, response) => {
    requests.push(url);
    if (requests.length === 1) response.destroy();
    else if (requests.length === 2) submitting.child.kill("SIGINT");
    else response.end('{"id":"r"}');
  });
  await new Promise((resolve) => server.listen(0, "127.0.0.1", resolve));
  onTestFinished(() => void server.close());
  const env = { HOME: "", RIMROCK_MASTER: `127.0.0.1:${server.address().port}` };
  const submitting = python(["-c", "import rimrock; rimrock.Client().submit('true')"], env);
  await submitting.ended;
  expect(requests[0]).toMatch(/^\/runs\?key=./);
  expect(requests).toEqual([...Array(3).fill(requests[0]), "/runs/r/kill"]);
  expect(submitting.err.at(-1)).toBe("KeyboardInterrupt");
});

/** Serves the run `r`. After its first `responses`, every response hangs, or trickles for ever. */
async function stallingServer(run: object, responses: number, stall: "hangs" | "trickles") {
  let count = 0;
  const info = { id: "r", state: "RUNNING", role: "*", ...run };
  const server = createServer((_, response) => {
    if (++count <= responses) return void response.end(JSON.stringify(info));
    if (stall === "hangs") return;
    const timer = setInterval(() => response.write(" "), 100);
    response.on("close", () => clearInterval(timer));
  });
  await new Promise((resolve) => server.listen(0, "127.0.0.1", resolve));
  onTestFinished(() => server.close().closeAllConnections());
  const env = { HOME: "", RIMROCK_MASTER: `127.0.0.1:${server.address().port}` };
  return { env, count: () => count };
}

const FAILED = { state: "FAILED", ended: "now", tasks: [{ id: "r", state: "X", exitCode: 1 }] };
const TIMEOUT = "TimeoutError run r is still RUNNING after 0.5 s";

test.each([
  ["the status", "hangs", {}, 1, TIMEOUT],
  ["the status", "trickles", {}, 1, TIMEOUT],
  ["the event stream", "hangs", {}, 2, TIMEOUT],
  ["the log", "hangs", FAILED, 2, "RunFailedError run r ended as FAILED: no reason given"],
] as const)("`wait` keeps its timeout if %s %s", async (_, stall, run, responses, expected) => {
  const { env } = await stallingServer(run, responses, stall);
  const script = `import rimrock, signal
run = rimrock.Client().get("r")
signal.alarm(8)
try: run.wait(0.5)
except Exception as error: print(type(error).__name__, error)`;
  expect((await succeed(python(["-c", script], env))).out).toEqual([expected]);
});

test("`wait` with a timeout of 0 still asks whether the run has ended", async () => {
  const { env } = await stallingServer({ state: "FINISHED", ended: "now" }, 2, "hangs");
  await succeed(python(["-c", "import rimrock; rimrock.Client().get('r').wait(0)"], env));
});

test("Ctrl-C in `wait` gives up on a kill that hangs, and names the command", async () => {
  const { env, count } = await stallingServer({}, 1, "hangs");
  const script = `import rimrock, signal
rimrock._client_run._STOP_SECONDS = 1
signal.alarm(15)
rimrock.Client().submit("true").wait()`;
  const waiting = python(["-c", script], env);
  await expect.poll(count, { timeout: 15_000 }).toBe(2);
  waiting.child.kill("SIGINT");
  await waiting.ended;
  expect(textOf(waiting)).toMatch(/could not kill.*rimrock runs kill r.*KeyboardInterrupt$/s);
});

test("a client and a run describe themselves without a request or a token", async () => {
  const { env, count } = await stallingServer({}, 1, "hangs");
  const script = "import rimrock; it = rimrock.Client(token='hidden'); print([it, it.get('r')])";
  const { out } = await succeed(python(["-c", script], env));
  expect(out).toEqual([`[<Client http://${env.RIMROCK_MASTER}>, <Run r RUNNING>]`]);
  expect(count()).toBe(1);
});

test("the options of `submit` are the fields of a run", async () => {
  const script = "import rimrock; print(*rimrock.RunOptions.__annotations__)";
  const [names] = (await succeed(python(["-c", script]))).out;
  const camel = names.replace(/_(.)/g, (_, letter) => letter.toUpperCase()).split(" ");
  const { schemas } = JSON.parse(
    readFileSync(join(ROOT, "worker/protocol/http/openapi.json"), "utf8"),
  ).components;
  const others = ["command", "files", "kind", "$schema", "build", "sidecar"];
  expect([...camel, ...others].sort()).toEqual(Object.keys(schemas.ShortRun.properties).sort());
});
