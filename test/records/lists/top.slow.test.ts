/** `rimrock top`, against a cluster in memory. */
import { expect, test } from "vitest";
import { commands } from "../../../agent/cli/commands/index.ts";
import { linesOf } from "../../../agent/cli/commands/top/lines.ts";
import { type Model, opened, pressed, withPage } from "../../../agent/cli/commands/top/model.ts";
import { readTotals } from "../../../agent/cli/commands/top/totals.ts";
import { Usage } from "../../../agent/cli/commands/top/usage.ts";
import { kinds } from "../../../agent/cli/commands/top/view.ts";
import { views } from "../../../agent/cli/commands/top/views.ts";
import { parseCommandLine } from "../../../agent/cli/toolkit/command-line/parse.ts";
import { widthOf } from "../../../agent/cli/toolkit/terminal/print.ts";
import { inProcessTransport, Operator } from "../../../worker/sdk/index.ts";
import { SITE } from "../../access/user.ts";
import { Yard } from "./yard.ts";

const plain = { colour: false, out: () => {}, err: () => {} };
const { signal } = new AbortController();
const press = (model: Model, ...keys: string[]) =>
  keys.reduce((now, key) => pressed(now, key, 10), model);
const names = ({ rows }: Model) => rows.map(({ cells }) => cells[0]);

async function start() {
  const yard = await Yard.start();
  await yard.launchAll(["old", "db", "web"]);
  await yard.update("old", "TASK_FAILED");
  const transport = inProcessTransport((request) => {
    request.headers.set("Authorization", `Bearer ${yard.site.admin}`);
    return yard.site.edge.fetch(request);
  });
  const operator = new Operator({ master: SITE, transport });
  const usage = new Usage();
  const source = { operator, signal, usageOf: (owner) => usage.of(owner) };
  const read = async (model: Model) =>
    withPage(model, await yard.site.settle(views[model.query.kind].read(source, model.query, 10)));
  return { yard, operator, usage, read };
}

test("top opens on active tasks, and shows, sorts and sums their latest samples", async () => {
  const { yard, operator, usage, read } = await start();
  await yard.measure({ db: [9, 9], web: [9, 9] });
  await yard.pass(1_000);
  await yard.measure({ db: [0.75, 100], web: [0.25, 300] });
  const model = await read(opened("tasks"));
  expect(names(model)).toEqual(["web", "db"]);
  expect(names(await read(press(model, "U")))).toEqual(["db", "web"]);
  expect(names(await read(press(model, "a", "E")))).toEqual(["web", "db", "old"]);
  expect(names(await read(press(model, "ctrl-z")))).toEqual(["old"]);
  const totals = await yard.site.settle(readTotals(operator, signal));
  const screen = linesOf(plain, model, { totals, size: { rows: 24, columns: 80 } }).join("\n");
  expect(screen).toMatch(/2 of 1,000 allocated, 1.00 used\n.*\nProblems +none\n\[tasks 2\]/);
  expect(screen).toMatch(/> web .* 0\.25 .* 300 MB/);
  const owner = { title: "all", filter: { agent: yard.agentId } };
  expect(usage.of(owner)).toBeUndefined();
  await yard.site.settle(usage.refresh(operator, [owner], signal));
  expect(usage.of(owner)).toEqual({ cpus: 1, mem: 400 });
  expect((await yard.search("tasks", "id=web")).tasks[0].measured).toBeUndefined();

  const asked = press(model, "ctrl-k");
  await yard.update("web", "TASK_FINISHED");
  expect(press(asked, "enter").mode.type).toBe("LIST");
  expect(press(await read(asked), "y").mode).toMatchObject({
    type: "RUN",
    command: { words: ["task", "kill", `${yard.frameworkId}/web`] },
  });
  expect((await yard.search("tasks", "id=web&fields=measured")).tasks).toEqual([{}]);
  expect(press(model, "/", "q", "enter", "N", "N", "ctrl-z").query).toMatchObject({
    text: "q",
    sort: "-name",
    scope: "problems",
  });
  expect(await yard.refusal("top")).toContain("requires a terminal");
});

test("every table sorts, fits the screen, and has valid commands", async () => {
  const { yard, operator, read } = await start();
  await yard.launchAll(["odd"], { name: `a\u202eb${"語".repeat(300)}` });
  await yard.site.settle(operator.jobs.save({ name: "backup", command: "true" }, { anyway: true }));
  await yard.json("apply --anyway -f -", {
    input: '{"kind":"service","name":"/shop/web","command":"true"}',
  });
  await yard.run("run --detach --cpus 9999 -- true");
  for (const kind of kinds) {
    for (const { key } of views[kind].columns)
      if (key) expect((await read(press(opened(kind), key))).rows).not.toEqual([]);
    const model = await read(opened(kind));
    for (const { words, asksCount } of model.rows[0].commands)
      expect(
        parseCommandLine(asksCount ? [...words, "2"] : words, commands, {}).ok,
        words.join(" "),
      ).toBe(true);
    for (const columns of [80, 100]) {
      const lines = linesOf(plain, model, { totals: undefined, size: { rows: 24, columns } });
      expect(lines).toHaveLength(24);
      for (const line of lines) expect(widthOf(line), line).toBeLessThan(columns);
    }
  }
  const services = await read(press(opened("tasks"), ":", "s", "v", "c", "enter"));
  expect(press(services, "s", "enter").mode.type).toBe("LIST");
  expect(press(services, "s", "1", "2", "backspace", "enter").mode).toMatchObject({
    command: { words: ["service", "scale", "/shop/web", "1"] },
  });
  expect(press(services, "enter").query.owner.filter.id_prefix).toBe("shop_web.instance-");
  expect(press(services, "enter", "escape")).toBe(services);
});
