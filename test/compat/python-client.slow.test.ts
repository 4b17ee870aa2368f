/** `rimrock.Client` and the log route: installed with pip, against a cluster that needs a login. */
import { cpSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { Operator } from "../../worker/sdk/index.ts";
import {
  endEverything,
  killAndAwaitRestart,
  newFolder,
  rimrock,
  says,
  startAgent,
  startCluster,
  startProcess,
  succeed,
  type TestCluster,
  type TestProcess,
  textOf,
  until,
} from "../e2e/harness.ts";
import { blocksOf } from "../e2e/page.ts";
import { runsAllCases } from "../support/repetitions.ts";
import { requirement } from "../support/require.ts";
import { PACKAGE } from "./python/programs.ts";

const needs = requirement("python-venv");
const [home, venv] = [newFolder(), newFolder()];
const env = { HOME: home, XDG_CONFIG_HOME: "" };
let cluster: TestCluster;
let operator: Operator;
let tokens: { readonly ann: string; readonly bob: string };

async function install(): Promise<void> {
  const source = newFolder();
  cpSync(PACKAGE, source, { recursive: true });
  await succeed(startProcess("python3", ["-m", "venv", venv]));
  await succeed(startProcess(join(venv, "bin/pip"), ["install", source]));
}

async function startAndLogIn(): Promise<void> {
  cluster = await startCluster({ agents: 0, env: { RIMROCK_OPEN: "no" } });
  const admin = readFileSync(join(cluster.dataDir, "admin-token"), "utf8").trim();
  operator = new Operator({ master: cluster.url, credentials: { token: admin } });
  const create = async (terms) => (await operator.tokens.create(terms)).token;
  const team = (principal: string) => create({ kind: "framework", principal, roles: [principal] });
  tokens = { ann: await team("ann"), bob: await team("bob") };
  const args = ["--resources", "cpus:2;mem:2048;ports:[31000-31100]"];
  args.push("--join", await create({ kind: "join" }), "--max-log-size", "1MB");
  args.push("--max-log-files", "9");
  const agent = startAgent(cluster.url, newFolder(), args);
  await succeed(rimrock(["login", cluster.url], { env: { ...env, RIMROCK_TOKEN: tokens.ann } }));
  await says(agent, /registered/);
}

const START = "import rimrock\nclient = rimrock.Client()\n";
const start = (script: string, prefix = START): TestProcess =>
  startProcess(join(venv, "bin/python"), ["-uc", prefix + script], { env, cwd: home });
const run = async (script: string, prefix = START) => (await succeed(start(script, prefix))).out;
const stateOf = async (id: string) => (await operator.runs.get(id)).state;
const log = (id: string, query = "", token = tokens.ann, signal?: AbortSignal) =>
  fetch(`${cluster.url}/runs/${id}/log?${query}`, {
    headers: { Authorization: `Bearer ${token}` },
    signal,
  });

describe.skipIf(needs.missing)(needs.title("the Python client"), () => {
  beforeAll(() => Promise.all([install(), startAndLogIn()]), 300_000);
  afterAll(endEverything);

  test("the examples of the guide and the README work after `rimrock login`", async () => {
    const blocks = blocksOf("docs/guides/python-client.md", "python");
    expect(blocksOf("README.md", "python")).toEqual([blocks[0]]);
    writeFileSync(join(home, "square.py"), "import sys; print(int(sys.argv[1]) ** 2)");
    const own = blocks.filter((it) => /client\.(?:submit|apply)/.test(it));
    expect(own).toHaveLength(4);
    const out = await run(own.join(""), "");
    expect(out.filter(Boolean)).toEqual(["hello", "[4, 9, 16]", "starting", "3"]);
    expect((await operator.services.list()).services).toMatchObject([{ state: "running" }]);
    expect((await operator.jobs.get("nightly")).role).toBe("ann");
  });

  test("files arrive whole, and a key makes one run", async () => {
    const out = await run(`
import os, pathlib
for name in ("src/a/b.py", "src/.env", "src/__pycache__/c", "go.sh"):
    pathlib.Path(name).parent.mkdir(parents=True, exist_ok=True)
    pathlib.Path(name).write_text("find src -type f")
os.chmod("go.sh", 0o700)
runs = [client.submit("./go.sh", files=["src/", pathlib.Path("go.sh")], key="k") for _ in "12"]
print(runs[0].id == runs[1].id, runs[0].wait().logs(), end="")
for data in (bytes(9_000_000), os.urandom(9_000_000)):
    print(client.submit("wc -c <in/big", files={"in/big": data}).wait().logs(), end="")`);
    expect(out).toEqual(["True src/a/b.py", "9000000", "9000000"]);
  });

  test("a folder is sent without what git ignores, and an instance without a log hides no other", async () => {
    const out = await run(`
import os
os.system("git init -q repo; cd repo; mkdir -p out/a; touch app key.pem out/a/b; echo 'out\\n*.pem' >.gitignore")
print(client.submit("find repo out -type f", files=["repo", "repo/out"]).wait().logs().split())
os.symlink("../square.py", "repo/link")
try: client.submit("true", files=["repo"])
except rimrock.RimrockError as error: print(error)
run = client.submit("echo first; exec sleep 60", instances=2, parallel=1)
next(run.follow())
print(run.logs(), end="")
run.kill().wait(check=False)`);
    expect(out).toEqual([
      "['repo/app', 'out/a/b']",
      expect.stringContaining("points outside"),
      "first",
    ]);
  });

  test("mistakes are refused, and start nothing", async () => {
    const { count } = await operator.runs.list();
    const out = await run(`
for options in (
    dict(cpu=1), dict(gang={"per_agent": 1}), dict(role="bob"), dict(files="a"), dict(files=["no"]),
    dict(files={"../a": b""}), dict(files={"stdout": b""}), dict(files={"a": b"", "./a": b""}),
):
    try: client.submit("true", **options)
    except Exception as error: print(getattr(error, "code", type(error).__name__))
try: client.apply_job({"name": "j", "command": "true", "shedule": "@daily"})
except rimrock.RimrockError as error: print(error.code)`);
    expect(out.join(" ").replaceAll("INVALID_CALL", "!")).toBe(
      "TypeError ! FORBIDDEN TypeError FileNotFoundError ! ! ! !",
    );
    expect((await operator.runs.list()).count).toBe(count);
  });

  test("gangs, groups and retries are waited for and followed, also in threads", async () => {
    const out = await run(`
from concurrent.futures import ThreadPoolExecutor
gang = client.submit("echo $RIMROCK_RUN_INSTANCE", instances=2, gang={})
group = client.submit(tasks=[{"name": n, "command": f"sleep 1; echo {n}"} for n in "ab"])
retried = client.submit("echo try; echo why >&2; exit 4", retries=1, backoff={"seconds": 1})
follow = lambda run: "".join(run.follow()).split()
print(*ThreadPoolExecutor().map(follow, [gang, group, retried]))
print(gang.wait().logs().split(), group.wait().logs(task="b").split())
try: retried.wait()
except rimrock.RunFailedError as error: print(error.run.exit_code, str(error).splitlines()[-1])`);
    expect(out).toEqual(["['1'] ['a'] ['try', 'try']", "['1', '2'] ['b']", "4 why"]);
  });

  test("a rotated log is read whole, by its own team only, and as access lists allow", async () => {
    const [id, ...out] = await run(`
run = client.submit("seq 1 200000; sleep 3; seq 200001 400000")
print(run.id)
whole = "".join(f"{n}\\n" for n in range(1, 400001))
print("".join(run.follow()) == whole, run.wait().logs() == whole)
print(run.logs(tail=250000).split()[0])`);
    expect(out).toEqual(["True True", "150001"]);
    const text = await (await log(id)).text();
    expect(text).toHaveLength(2_688_895);
    expect(await (await log(id, "offset=2688888")).text()).toBe("400000\n");
    expect((await log(id, "", tokens.bob)).status).toBe(404);
    const denied = { principals: { values: ["ann"] }, users: { type: "NONE" } };
    await operator.call("PUT /acls", {}, JSON.stringify({ access_sandboxes: [denied] }));
    const statuses = [(await log(id)).status, (await log(id, "tail=1")).status];
    await operator.call("PUT /acls", {}, "{}");
    expect(statuses).toEqual([403, 403]);
  });

  if (runsAllCases)
    test("readers that leave do not use up an agent's calls", async () => {
      const [id] = await run(`
run = client.submit("echo up; sleep 600"); next(run.follow()); print(run.id)`);
      for (let reader = 0; reader < 70; reader++) {
        const leave = new AbortController();
        const response = await log(id, "follow=true", tokens.ann, leave.signal);
        expect(response.status).toBe(200);
        await response.body?.getReader().read();
        leave.abort();
      }
      const following = await log(id, "follow=true");
      await operator.runs.kill(id);
      expect(await following.text()).toBe("up\n");
    });

  test("on a full cluster, a timeout leaves the run, and waiting sends no requests", async () => {
    const out = await run(`
blocker = client.submit("echo up; sleep 600", cpus=1.8)
next(blocker.follow())
run = client.submit("echo done", cpus=1)
try: run.logs()
except rimrock.RimrockError as error: print(error.server_code)
calls, call = [], client.api.call
client.api.call = lambda *args: calls.append(args) or call(*args)
try: run.wait(2)
except TimeoutError: print(run.state, len(calls))
print(blocker.kill().wait(check=False).state, run.wait().logs(), end="")`);
    expect(out).toEqual(["LOG_NOT_STARTED", "WAITING 2", "KILLED done"]);
  });

  if (runsAllCases)
    test("Ctrl-C kills the caller's own run, and a second one stops waiting", async () => {
      const waiting = async (command: string, handle = "run") => {
        const started = start(`
run = client.submit(${JSON.stringify(command)}, task_kill_grace_period_seconds=60)
next(run.follow()); run = ${handle}
import threading; threading.Timer(0.5, print, [run.id]).start(); run.wait()`);
        const [id] = await says(started, /^\S+-[0-9a-f]{8}$/m);
        started.child.kill("SIGINT");
        return { ...started, id };
      };
      const [own, stubborn, other] = await Promise.all([
        waiting("echo up; sleep 600"),
        waiting("trap '' TERM; echo up; sleep 600"),
        waiting("echo up; sleep 600", "client.get(run.id)"),
      ]);
      await until(async () => (await stateOf(stubborn.id)) === "KILLING", { what: () => "a kill" });
      stubborn.child.kill("SIGINT");
      await Promise.all([own.ended, stubborn.ended, other.ended]);
      const states = await Promise.all([own, stubborn, other].map(({ id }) => stateOf(id)));
      expect(states).toEqual(["KILLED", "KILLING", "RUNNING"]);
      expect(textOf(own)).toMatch(/press Ctrl-C again.*KeyboardInterrupt$/s);
      expect(stubborn.err.filter((line) => line === "KeyboardInterrupt")).toHaveLength(2);
    });

  if (runsAllCases)
    test("waiting and following continue through a restart of the control plane", async () => {
      const flag = join(home, "restarted");
      const started = start(`
import threading
run = client.submit("echo one; until [ -e ${flag} ]; do sleep 0.1; done; echo two")
threading.Thread(target=lambda: [print(line, end="") for line in run.follow()]).start()
assert run.wait().exit_code == 0`);
      await says(started, /one/);
      await killAndAwaitRestart(cluster, "control-plane");
      writeFileSync(flag, "");
      expect((await succeed(started)).out).toEqual(["one", "two"]);
    });
});
