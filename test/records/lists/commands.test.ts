/** Lists, status and completion, against a cluster in memory. */
import { expect, test } from "vitest";
import { widthOf } from "../../../agent/cli/toolkit/terminal/print.ts";
import { FakeKeyboard } from "../../sdk/cli/fake-cli.ts";
import { Yard } from "./yard.ts";

async function busyYard() {
  const yard = await Yard.start();
  await yard.launchAll(["job-1", "job-2", "web", "w$(x)"]);
  for (const id of ["job-1", "job-2"])
    await yard.update(id, "TASK_FAILED", { message: "no\x1b[2Jdisk" });
  return { yard, out: async (line: string, given = {}) => (await yard.run(line, given)).out };
}

const terminal = () => ({
  keyboard: Object.assign(new FakeKeyboard(), { window: { rows: 24, columns: 80 } }),
});

test("lists take filters and forms, and shorten ids only on a terminal", async () => {
  const { yard, out } = await busyYard();
  expect(await out("task list --state failed --agent S0 --sort=-name -o name")).toBe(
    "job-2\njob-1\n",
  );
  expect(await out("task list -a --name job-1 -o {{.resources.cpus}}:{{.message}}")).toBe(
    "1:no?[2Jdisk\n",
  );
  expect(await yard.json("task list --name web")).toEqual(
    (await yard.json("task list")).slice(0, 1),
  );
  expect(await yard.json("agent list --attribute rack=east")).toEqual(
    await yard.json("agent list"),
  );
  expect(await out("framework list --state live -o name")).toBe(`${yard.frameworkId}\n`);
  expect(await out("agent list")).toContain(yard.agentId);
  expect(await out("agent list", terminal())).toMatch(/^S0 /m);
  expect(await out("agent list -o wide", terminal())).toContain(yard.agentId);
  expect(await yard.refusal("task list -o name --agent=")).toContain("--agent must not be empty");
  expect(await yard.refusal("task list --state asleep")).toContain("'asleep' for --state:");
  expect(await yard.refusal("task list -o yaml")).toContain("wide, json, name");
  expect(await yard.refusal("task list -o {{.nam}}")).toContain("unknown field .nam");
});

test("a short id names the same framework everywhere, though built-in ones also end in 0000", async () => {
  const { yard, out } = await busyYard();
  await out("run --detach --cpus 9999 -- true");
  await yard.pass(1_000);
  const [first, runs] = await yard.json("framework list");
  expect([first.id, runs.id]).toEqual([yard.frameworkId, expect.stringMatching(/-0000$/)]);
  const shown = (await out("framework list", terminal())).match(/^\w+/gm).slice(1);
  expect(shown).toEqual(["0000", runs.id.slice(0, 8)]);
  expect(await out("framework list")).toMatch(/BUILT-IN\n.* -\n.* for detached runs\n$/);
  expect(await out("task list --name web", terminal())).toMatch(
    new RegExp(` node-10 \\(S0\\) +${first.name} +\\S+$`, "m"),
  );
  for (const [at, { id }] of [first, runs].entries()) {
    expect((await yard.json(`framework show ${shown[at]}`)).id).toBe(id);
    expect(await out(`framework show ${id}`)).toContain(`framework teardown ${shown[at]} `);
    expect(await out(`why framework ${shown[at]}`)).toContain(id);
  }
  expect(await out("task list --framework 0000 --name web -o name")).toBe("web\n");
  expect(await out(`task list --framework ${shown[1]} --name web -o name`)).toBe("");
  expect(await out("history tasks --framework 0000 --agent S0 -o name")).toBe("job-2\njob-1\n");
  expect(await out("events --framework 0000 --agent S0 --type task.failed")).toContain("job-2");
  expect(await out("completion --candidates -- runs kill ")).toMatch(/^true-\w+\n$/);
});

test("a task's name neither widens a table nor reverses its line", async () => {
  const yard = await Yard.start();
  await yard.launchAll(["odd"], { name: `a\u202eb${"語".repeat(300)}` });
  const { out } = await yard.run("task list", terminal());
  expect(out).toContain("a?b");
  for (const line of out.split("\n")) expect(widthOf(line)).toBeLessThan(100);
});

test("status names what fails, with the next step, in at most ten lines", async () => {
  const { yard, out } = await busyYard();
  const text = await out("status");
  const { pathname, search } = new URL(yard.requests.find(({ url }) => /metrics/.test(url)).url);
  const metrics = Object.keys(await yard.site.json(pathname + search));
  expect(metrics).toContain("rimrock/hooks/failing");
  expect(metrics.filter((name) => !/^rimrock\/(hooks|history|tokens)\//.test(name))).toEqual([
    "master/gpus_used",
    "rimrock/frameworks/lost",
    "rimrock/libmesos/seen",
    "rimrock/policy/missing",
  ]);
  expect(text).toMatch(
    /job of .* failed 2 times\n +no\?\[2Jdisk\n.*: rimrock logs --all 0000\/job-2/,
  );
  expect(text.trimEnd().split("\n").length).toBeLessThanOrEqual(10);
});

test("completion knows commands, flags and live names, but none that a shell would run", async () => {
  const { out } = await busyYard();
  const cases = {
    "agent dr": "drain",
    "ps --wa": "--watch",
    "logs -f w": "web",
    "task list --agent ": "node-10",
    "ps -o w": "wide",
    "maintenance schedule n": "node-10",
    "top a": "agents",
  };
  for (const [line, word] of Object.entries(cases))
    expect(await out(`completion --candidates -- ${line}`), line).toBe(`${word}\n`);
  expect(await out("completion --candidates -- exec ")).toBe("web\n");
});

test("why names as many agents as it is asked to", async () => {
  const yard = await Yard.start();
  for (let n = 0; n < 7; n++) await yard.addAgent(`more-${n}`, "west");
  const named = async (query: string) =>
    (await yard.site.json(`/why?resources=cpus:9999${query}`)).groups[0].agents.length;
  expect([await named(""), await named("&named=7")]).toEqual([5, 7]);
});
