/** `rimrock exec`, `logs` and `files` on a running cluster: through front door, relay and link. */

import { execFileSync, spawn } from "node:child_process";
import { createHash, randomBytes } from "node:crypto";
import { mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { requirement } from "../../support/require.ts";
import {
  endEverything,
  freePort,
  newFolder,
  ROOT,
  rimrock,
  runningProcesses,
  startProcess,
  type TestProcess,
  until,
} from "../harness.ts";
import { type ClusterWithAgent, createClusterWithAgent } from "../shared-cluster.ts";

let cluster: ClusterWithAgent;
let task: TestProcess;

// One cluster and one task for all: each test names its own processes and files.
beforeAll(async () => {
  cluster = await createClusterWithAgent();
  const loop = "echo first; while :; do echo tick; sleep 0.2; done";
  const run = ["--master", cluster.url, "--name", "web", "--cpus", "0.1", "--mem", "64"];
  task = rimrock(["run", ...run, "--", "sh", "-c", loop]);
  await until(() => task.out.includes("tick"), { what: () => `it ticks; ${task.err.join("\n")}` });
});

afterAll(endEverything);

interface Ran {
  readonly code: number | NodeJS.Signals;
  readonly out: Buffer;
  readonly err: string;
}

/** Runs `rimrock` with raw bytes. */
async function run(
  argv: readonly string[],
  input?: Uint8Array,
  master = cluster.url,
): Promise<Ran> {
  const child = spawn(process.execPath, [join(ROOT, "agent/bin/rimrock.mjs"), ...argv], {
    env: { ...process.env, RIMROCK_MASTER: master },
  });
  child.stdin.on("error", () => {});
  child.stdin.end(input ?? "");
  const pieces: Buffer[] = [];
  child.stdout.on("data", (piece: Buffer) => pieces.push(piece));
  const err = text(child.stderr);
  const code = await new Promise<number | NodeJS.Signals>((resolve) =>
    child.once("close", (status, signal) => resolve(signal ?? status ?? -1)),
  );
  return { code, out: Buffer.concat(pieces), err: await err };
}

const hash = (bytes: Uint8Array): string => createHash("sha256").update(bytes).digest("hex");

/** Processes of the cluster's tasks with this word in their command line. */
const running = (word: string): boolean =>
  runningProcesses([cluster.workDir]).some(
    ({ command }) => command.includes(word) && !command.includes("rimrock.mjs"),
  );

describe("exec", () => {
  test("runs in the task's sandbox, and forwards stdout, stderr and the exit code", async () => {
    const ran = await run(["exec", "web", "--", "sh", "-c", "pwd; echo bad >&2; exit 7"]);
    expect(ran.code).toBe(7);
    expect(ran.out.toString()).toMatch(/\/executors\/web-\w+\/runs\/[\w-]+\n$/);
    expect(ran.err).toBe("bad\n");
    expect((await run(["exec", "web", "--", "sh", "-c", "kill -9 $$"])).code).toBe(137);
    expect((await run(["exec", "web", "--", "no-such-program"])).code).toBe(127);
  });

  test("a command that closes its output keeps running, and its exit code is forwarded", async () => {
    const script = "exec >&- 2>&-; sleep 0.3; exit 3";
    expect((await run(["exec", "web", "--", "sh", "-c", script])).code).toBe(3);
  });

  test("passes ten megabytes of any bytes in and out", async () => {
    const sent = randomBytes(10_000_000);
    const ran = await run(["exec", "-i", "web", "--", "cat"], sent);
    expect([ran.code, ran.out.length, hash(ran.out)]).toEqual([0, sent.length, hash(sent)]);
  });

  test("without -i stdin is empty, and a command that stops reading exits cleanly", async () => {
    expect(await run(["exec", "web", "--", "cat"])).toMatchObject({ code: 0, err: "" });
    const ran = await run(["exec", "-i", "web", "--", "head", "-c", "3"], randomBytes(3_000_000));
    expect([ran.code, ran.out.length, ran.err]).toEqual([0, 3, ""]);
  });

  test("ends what it runs when it is killed itself", async () => {
    const word = "sleep 71234";
    const killed = rimrock(["exec", "--master", cluster.url, "web", "--", ...word.split(" ")]);
    await until(() => running(word), { what: () => `it runs; ${killed.err.join("\n")}` });
    process.kill(killed.pid, "SIGKILL");
    await until(() => !running(word), { what: () => "it has ended" });
  });

  test("forwards the first Ctrl-C, and exits at the second", async () => {
    const script = "trap 'echo caught' INT; echo ready; sleep 71235 & while :; do wait; done";
    const session = rimrock(["exec", "--master", cluster.url, "web", "--", "sh", "-c", script]);
    await until(() => session.out.includes("ready"), { what: () => session.err.join("\n") });
    process.kill(session.pid, "SIGINT");
    await until(() => session.out.includes("caught"), { what: () => "it caught the first" });
    process.kill(session.pid, "SIGINT");
    expect(await session.ended).toBe(130);
    await until(() => !running("sleep 71235"), { what: () => "it has ended" });
  });

  test("at a terminal: size, echo, Ctrl-C and exit code", async () => {
    const command = `node ${join(ROOT, "agent/bin/rimrock.mjs")} exec -it web -- sh`;
    const child = spawn("script", ["-qefc", `stty rows 33 cols 77; ${command}`, "/dev/null"], {
      env: { ...process.env, RIMROCK_MASTER: cluster.url, TERM: "xterm", PS1: "" },
    });
    let seen = "";
    child.stdout.on("data", (piece) => {
      seen += piece;
    });
    const ended = new Promise((resolve) => child.once("close", resolve));
    const sees = (what: string): Promise<unknown> =>
      until(() => seen.includes(what), { what: () => `${what} is seen in ${seen}` });
    child.stdin.write("stty size; echo $TERM-$((1+1))\r");
    await sees("33 77");
    await sees("xterm-2");
    child.stdin.write("sleep 71236\r");
    await until(() => running("sleep 71236"), { what: () => "it sleeps" });
    child.stdin.write("\x03");
    await until(() => !running("sleep 71236"), { what: () => "Ctrl-C has ended it" });
    child.stdin.write("exit 9\r");
    expect(await ended).toBe(9);
  });

  test("says what is wrong, and what to do", async () => {
    const said = async (...argv: string[]): Promise<readonly [unknown, string]> => {
      const { code, err } = await run(["exec", ...argv]);
      return [code, err];
    };
    expect(await said("wbe", "--", "ls")).toEqual([
      1,
      expect.stringContaining('did you mean "web"?'),
    ]);
    expect(await said("web", "ls")).toEqual([2, expect.stringContaining("put -- before")]);
    expect(await said("-it", "web", "--", "sh")).toEqual([
      1,
      expect.stringContaining("requires a terminal"),
    ]);
    expect(await said("--user", "nosuchuser", "web", "--", "ls")).toEqual([
      1,
      expect.stringContaining("nosuchuser"),
    ]);
  });
});

const proxies = requirement("proxies");

describe.skipIf(proxies.missing)(proxies.title("exec behind nginx, which buffers requests"), () => {
  let url: string;

  beforeAll(async () => {
    const [folder, port] = [newFolder(), await freePort()];
    const temporary = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"];
    // By default, nginx forwards a request only when it is complete, and rejects more than 1 MiB.
    writeFileSync(
      join(folder, "nginx.conf"),
      `daemon off; master_process off; pid nginx.pid; events {}
       http { access_log off; ${temporary.map((name) => `${name}_temp_path ${name};`).join(" ")}
         server { listen 127.0.0.1:${port};
           location / { proxy_pass ${cluster.url}/; proxy_http_version 1.1; proxy_buffering off; }
       } }`,
    );
    const env = { PATH: `${process.env.PATH}:/usr/sbin` };
    startProcess("nginx", ["-p", folder, "-c", "nginx.conf", "-e", "stderr"], { env });
    url = `http://127.0.0.1:${port}`;
    const isUp = (): Promise<boolean> =>
      fetch(`${url}/health`).then(
        ({ ok }) => ok,
        () => false,
      );
    await until(isUp, { what: () => "nginx listens" });
  });

  test("passes ten megabytes in order, and the end of the input", async () => {
    const sent = randomBytes(10_000_000);
    const ran = await run(["exec", "-i", "web", "--", "sha256sum"], sent, url);
    expect([ran.code, ran.err, ran.out.toString()]).toEqual([0, "", `${hash(sent)}  -\n`]);
  });

  test("passes each key and each window size while the terminal stays open", async () => {
    const command = `node ${join(ROOT, "agent/bin/rimrock.mjs")} exec -it web -- sh`;
    const child = spawn("script", ["-qefc", `stty rows 33 cols 77; tty; ${command}`, "/dev/null"], {
      env: { ...process.env, RIMROCK_MASTER: url, PS1: "" },
    });
    let seen = "";
    child.stdout.on("data", (piece) => {
      seen += piece;
    });
    const ended = new Promise((resolve) => child.once("close", resolve));
    const sees = (what: string): Promise<unknown> =>
      until(() => seen.includes(what), { what: () => `${what} is seen in ${seen}` });
    child.stdin.write("stty size\r");
    await sees("33 77");
    execFileSync("stty", ["-F", /\/dev\/pts\/\d+/.exec(seen)?.[0] ?? "", "cols", "99"]);
    child.stdin.write("until stty size | grep '33 9.'; do sleep 0.1; done; exit 9\r");
    await sees("33 99");
    expect(await ended).toBe(9);
  });
});

describe("logs", () => {
  test("show the whole log, its last lines, or new output", async () => {
    const all = await run(["logs", "web"]);
    expect(all.out.toString()).toMatch(/^first\ntick\n/);
    // The task keeps ticking between the two requests that this takes.
    expect((await run(["logs", "--tail", "1", "web"])).out.toString()).toMatch(/^(tick\n){1,4}$/);
    const followed = rimrock(["logs", "-f", "--tail", "0", "web", "--master", cluster.url]);
    await until(() => followed.out.length > 2, { what: () => "ticks come" });
    process.kill(followed.pid, "SIGINT");
    expect(await followed.ended).toBe(130);
  });

  test("have the times that the agent recorded", async () => {
    const stamped = async (...flags: string[]) =>
      (await run(["logs", "-t", ...flags, "web"])).out.toString().trimEnd().split("\n");
    const times = async () => [...new Set((await stamped()).map((line) => line.split(" ")[0]))];
    await until(async () => (await times()).length > 2, { what: () => "three samples" });
    const [first, second = ""] = await times();
    expect((await stamped())[0]).toBe(`${first} first`);
    expect((await stamped("--since", second))[0]).toBe(`${second} tick`);
  });

  test("of a task that ends are followed to its end; both streams; also afterwards", async () => {
    const script = "echo out; echo err >&2; sleep 1; echo last";
    const short = ["--name", "short", "--cpus", "0.1", "--mem", "32"];
    const started = run(["run", ...short, "--", "sh", "-c", script]);
    await until(async () => (await run(["logs", "short"])).code === 0, { what: () => "it runs" });
    const followed = await run(["logs", "-f", "short"]);
    expect([followed.code, followed.out.toString(), followed.err]).toEqual([
      0,
      "out\nlast\n",
      "err\n",
    ]);
    await started;
    const after = await run(["logs", "short", "--stderr"]);
    expect([after.code, after.out.toString(), after.err]).toEqual([0, "", "err\n"]);
    const json = await run(["logs", "short", "--json"]);
    const task = expect.stringMatching(/^short-\w+$/);
    const event = { event: "OUTPUT", task, stream: "stdout", text: "out\nlast\n" };
    expect(JSON.parse(json.out.toString())).toEqual(event);
  });
});

describe("cp", () => {
  test("copies a folder into the sandbox and back, under Docker's rules for names", async () => {
    const [from, to, content] = [newFolder(), newFolder(), randomBytes(3_000_000)];
    writeFileSync(join(from, "-data"), content, { mode: 0o600 });
    expect(await run(["cp", from, "web:copied"])).toMatchObject({ code: 0, err: "" });
    expect(await run(["cp", "web:copied/.", to])).toMatchObject({ code: 0, err: "" });
    expect(hash(readFileSync(join(to, "-data")))).toBe(hash(content));
    expect(statSync(join(to, "-data")).mode & 0o777).toBe(0o600);
    const { out: input } = await run(["cp", "web:copied/-data", "-"]);
    expect(execFileSync("tar", ["t"], { input }).toString()).toBe("-data\n");
    expect((await run(["cp", "-", "web:."], input.subarray(0, 2e6))).err).toContain("truncated");
    expect((await run(["cp", from, "web:copied/-data"])).err).toContain("a folder to the file");
    expect((await run(["cp", "web:missing", to])).err).toContain("missing does not exist");
  });
});

describe("a project", () => {
  beforeAll(async () => {
    const small = { cpus: 0.1, mem: 32, rimrock: { proofSeconds: 0, drainSeconds: 0 } };
    const apps = [
      {
        id: "api",
        cmd: "echo serving; exec sleep 600",
        env: { WORD: "stored" },
        dependencies: ["/shop/seed"],
        ...small,
      },
      { id: "seed", cmd: "echo seeded", ...small, rimrock: { step: true } },
    ];
    const file = Buffer.from(JSON.stringify({ id: "/shop", apps }));
    expect(await run(["service", "deploy", "-", "--wait"], file)).toMatchObject({ code: 0 });
  });

  test("has merged logs, with those of a finished step", async () => {
    for (const name of ["shop", "/shop"])
      expect((await run(["logs", name])).out.toString()).toMatch(
        /^seed\/\w+ \| seeded\napi\/\w+ \| serving\n$/,
      );
  });

  test("runs a one-off command with a service's variables, its input and its exit code", async () => {
    const script = "echo $WORD; cat; echo bad >&2; exit 7";
    const line = ["service", "run", "-i", "api", "--", "sh", "-c", script];
    const { out, ...rest } = await run(line, Buffer.from("typed"));
    const err = 'rimrock: using /shop/api for "api"\nbad\n';
    expect([out.toString(), rest]).toEqual(["stored\ntyped", { code: 7, err }]);
  });

  test("ends a one-off command whose client is killed", async () => {
    const client = rimrock([
      "run",
      "--master",
      cluster.url,
      "--service",
      "api",
      "--",
      "sleep",
      "4343",
    ]);
    await until(() => running("sleep 4343"), { what: () => `it runs; ${client.err.join("\n")}` });
    process.kill(client.pid, "SIGKILL");
    await until(() => !running("sleep 4343"), { what: () => "it has ended" });
  });
});

describe("files", () => {
  test("are listed, shown and fetched; paths that escape are neither shown nor fetched", async () => {
    const make =
      "mkdir -p tree/inner; echo one > tree/a; head -c 300000 /dev/urandom > tree/inner/b; " +
      "ln -s /etc/passwd tree/passwd; mkfifo tree/pipe; ln -s .. tree/inner/up";
    await run(["exec", "web", "--", "sh", "-c", make]);
    const listed = JSON.parse((await run(["files", "ls", "web", "tree", "--json"])).out.toString());
    expect(listed.map(({ name, mode }: Record<string, string>) => `${mode?.[0]} ${name}`)).toEqual([
      "- a",
      "d inner",
      "l passwd",
      "p pipe",
    ]);
    const big = await run(["files", "cat", "web", "tree/inner/b"]);
    const there = await run(["exec", "web", "--", "sha256sum", "tree/inner/b"]);
    expect(there.out.toString()).toContain(hash(big.out));
    const target = join(newFolder(), "got");
    const got = await run(["files", "get", "web", "tree", target, "--json"]);
    expect(JSON.parse(got.out.toString())).toMatchObject({ files: 2, bytes: 300_004 });
    expect(readdirSync(target).toSorted()).toEqual(["a", "inner"]);
    expect(readdirSync(join(target, "inner"))).toEqual(["b"]);
    expect(hash(readFileSync(join(target, "inner/b")))).toBe(hash(big.out));
    for (const path of ["../../../../../../etc/passwd", "tree/passwd", "tree/inner/up/../../.."]) {
      const outside = await run(["files", "cat", "web", path]);
      expect([outside.code, outside.out.toString()]).toEqual([1, ""]);
    }
  });

  test("that are fetched again are left as they are; those that differ are kept", async () => {
    const folder = newFolder();
    const file = join(folder, "mine");
    await run(["exec", "web", "--", "sh", "-c", "echo theirs > file"]);
    expect((await run(["files", "get", "web", "file", file])).code).toBe(0);
    const before = statSync(file).mtimeMs;
    expect((await run(["files", "get", "web", "file", file])).err).toContain("already up to date");
    writeFileSync(file, "mine");
    const kept = await run(["files", "get", "web", "file", file]);
    expect([kept.code, readFileSync(file, "utf8")]).toEqual([1, "mine"]);
    expect(kept.err).toContain("--force");
    await run(["files", "get", "--force", "web", "file", file]);
    expect([readFileSync(file, "utf8"), statSync(file).mtimeMs]).toEqual(["theirs\n", before]);
    mkdirSync(join(folder, "sub"));
    expect((await run(["files", "get", "web", "nosuch", join(folder, "sub/x")])).code).toBe(1);
    expect(readdirSync(join(folder, "sub"))).toEqual([]);
  });
});
