import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { openShell } from "./shell.ts";

/** The Friday before Europe's clocks go forward. */
const NOW_MS = Date.parse("2037-03-27T12:00:00Z");

/** Tasks end at once: those of `failing` with status 3. Those of the job `slow` go on. */
async function open() {
  const { cluster, operator, start } = await openShell({ nowMs: NOW_MS });
  const failing = new Set<string>();
  const launched: string[] = [];
  cluster.onLaunch = (task) => {
    const name = task.id.split(":")[3] ?? "";
    launched.push(name);
    task.run();
    if (failing.has(name)) task.end("TASK_FAILED", "Command exited with status 3");
    else if (name !== "slow") task.end("TASK_FINISHED");
  };
  const job = async (...[line, how]: Parameters<typeof start>) => {
    let isOver = false;
    const ended = start(`job ${line}`, how)
      .end()
      .finally(() => {
        isOver = true;
      });
    while (line.includes("--wait") && !isOver) await cluster.until(cluster.advance(100));
    return await ended;
  };
  const names = async () => (await operator.jobs.list()).jobs.map(({ name }) => name);
  return { cluster, start, job, names, failing, launched };
}

test("add shows five due times and the clock change, and --plan saves nothing", async () => {
  const { job, names } = await open();
  const { code, out } = await job(
    "add night --schedule 30\t2\t*\t*\t* --zone Europe/Paris --plan -- true",
  );
  expect(code).toBe(0);
  expect(out).toContain("+ Create job night: At 02:30, every day (Europe/Paris)");
  expect(out).toContain("Sun 2037-03-29 03:30:00 +02:00  ! ");
  expect(out.match(/^ +\w+ 2037/gm)).toHaveLength(5);
  expect(await names()).toEqual([]);
});

test("a terminal is asked above sixty due times an hour, before a replacement and a deletion", async () => {
  const { job, names } = await open();
  const no = { answer: "n\n" };
  await job("add sixty --schedule R//PT60S -- true", no);
  expect((await job("add no --schedule R//PT59S -- true", no)).err).toContain("62 times an hour");
  await job("add yes --schedule R//PT59S -- true", { answer: "y\n" });
  await job("add script --schedule R//PT59S -- true");
  expect((await job("add sixty -- false", no)).code).toBe(1);
  expect((await job("delete sixty", no)).code).toBe(1);
  expect((await job("delete yes sixtx")).err).toContain("Did you mean 'sixty'?");
  expect(await names()).toEqual(["script", "sixty", "yes"]);
});

test("flags become a definition that can be added again, and the manual's file is valid", async () => {
  const { job, start } = await open();
  await job(
    "add a --image alpine:3 -e A=b=c --secret S=db:key --secret-file k=tls -p P=1 -p Q --hours 22:00-06:00 --time-limit 2m --agent agent-1 --paused -- ls -l",
  );
  const input = JSON.parse((await job("show a --definition")).out);
  expect(input).toMatchObject({
    args: ["ls", "-l"],
    env: { A: "b=c" },
    parameters: { P: { default: "1" }, Q: {} },
    allowedHours: { from: "22:00", to: "06:00" },
    timeLimitSeconds: 120,
  });
  expect(input.secrets[input.env.S.secret]).toEqual({ source: "db:key" });
  expect((await job("add -", { input })).out).toBe(
    "= No changes to job a: Manual (no schedule); paused\nNo changes.\n",
  );
  const page = readFileSync(new URL("../../../docs/guides/jobs.md", import.meta.url), "utf8");
  expect((await job("add -", { answer: /```yaml\n(.*?)```/s.exec(page)?.[1] })).out).toContain(
    "Saved 2 jobs.",
  );
  expect((await start("completion --candidates -- job run up").end()).out).toBe("upload\n");
});

test.each(["--command", "--cmd"])("%s gives a job its shell command line", async (flag) => {
  const { job } = await open();
  await job(`add a ${flag} ./report`);
  expect((await job("show a --json")).out).toMatch(/"cmd": ?"\.\/report"/);
});

test("mistakes are named, and save nothing", async () => {
  const { job, names } = await open();
  for (const [line, problem] of Object.entries({
    "add a": "is not a file",
    "add a.yaml --retries 0": "--retries needs a command",
    "add a -- echo\thi": "--command",
    "add a --command x -- y": "not both",
    "add a --command x --cmd y": "not both",
    "add a --zone UTC -- true": "--zone needs",
    "add a --schedule @daily --zone Paris -- true": "Europe/Paris",
    "add a --cpus 99 -- true": "--anyway",
    "add a --after b -- true": "parent job 'b' does not exist",
    "kill a ": "scheduled time",
    "run a K=V": "-p K=V",
    "list --text=": "empty",
  })) {
    const { code, err } = await job(line);
    expect([code > 0, err], line).toEqual([true, expect.stringContaining(problem)]);
  }
  expect(await names()).toEqual([]);
});

test.each(["a", "d"])("retry of %s restarts a graph from its failure", async (named) => {
  const { job, failing, launched } = await open();
  const parentsOf = { d: ["b", "c"], c: ["a"], b: ["a"], a: undefined };
  await job("add -", {
    input: Object.entries(parentsOf).map(([name, parents]) => ({ name, parents, cmd: "true" })),
  });
  failing.add("b");
  await job("run a");
  const { code, out } = await job("graph a --wait");
  expect(code).toBe(3);
  expect(out).toMatch(/\na +succeeded.*\n {2}b +failed.*\n {2}c +succeeded.*\n {4}d +skipped/);
  expect((await job("list --state troubled -o name")).out).toBe("b\nd\n");
  failing.clear();
  expect((await job(`retry ${named} --wait`)).code).toBe(0);
  expect(launched.slice(3)).toEqual(["b", "d"]);
  expect((await job(`retry ${named}`)).err).toContain("Cannot retry a run that succeeded");
});

test("--timeout leaves the run alone, and kill ends it", async () => {
  const { cluster, job } = await open();
  await job("add slow -- true");
  expect((await job("run slow --key k --timeout 1ms")).code).toBe(124);
  await cluster.advance(2_000);
  expect((await job("show slow")).out).toContain("job slow is running");
  expect((await job("kill slow --wait")).out).toMatch(/Z killed\n$/);
  expect((await job("run slow --key k --wait")).code).toBe(125);
});

test("an import is whole or nothing, and a second one overwrites nothing unasked", async () => {
  const { job, names } = await open();
  const load = (answer: string, flags = "") => job(`import - --zone UTC${flags}`, { answer });
  expect((await load("@daily one\n61 * * * * two")).err).toMatch(/line 2: .*minute '61'/);
  expect(await names()).toEqual([]);
  await load("\ufeff@daily one\r\n@hourly two");
  expect(await load("@weekly one")).toMatchObject({
    code: 1,
    err: expect.stringContaining("--replace"),
  });
  expect(await load("@weekly one", " --replace")).toMatchObject({
    code: 0,
    err: expect.stringContaining("job delete cron-two"),
  });
});
