/** `service logs --since` and a group's logs, over the launches that have ended. */
import { expect, test } from "vitest";
import { outputPlace } from "../../../worker/sdk/task-io/task-output.ts";
import { openProject } from "../../frameworks/api/project.ts";
import { app } from "../../frameworks/api/shell.ts";
import { FakeCli } from "./fake-cli.ts";

/** The agent's files are the fake's, and everything else is the cluster's. */
async function afterTwoCrashes() {
  const it = await openProject();
  await it.apply(app("web", { cmd: "web", backoffSeconds: 0 }), app("db", { cmd: "db" }));
  await it.end("web", "TASK_FAILED");
  await it.cluster.advance(3_600_000);
  const between = new Date(it.cluster.nowMs()).toISOString();
  await it.cluster.advance(1_000);
  await it.end("web", "TASK_FAILED");
  const { tasks } = await it.cluster.until(it.operator.records.search("tasks", {}));
  const logs = async (line, { gone = "" } = {}) => {
    const cli = new FakeCli();
    for (const task of tasks) {
      const text = task.id.replace(/^shop_(\w+)\..*\./, "$1 ");
      if (text === gone) continue;
      const { path } = outputPlace(task, "stdout");
      cli.files.write(path, `${text}\n`);
      cli.files.touch(path, it.cluster.nowMs());
    }
    cli.master.other = async (request) =>
      new URL(request.url).pathname.startsWith("/agent/")
        ? cli.files.answer(request)
        : it.cluster.fetch(request);
    const code = await it.cluster.until(cli.run(...line.split(" "), "--stdout"));
    return { code, err: cli.err, lines: cli.out.match(/(?<=\| ).*/g) };
  };
  return { ...it, logs, between };
}

const ALWAYS = "--since 2000-01-01T00:00:00Z";

test("--since prints every launch in that time, oldest first", async () => {
  const { logs, between } = await afterTwoCrashes();
  expect((await logs("service logs web")).lines).toEqual(["web 3"]);
  expect((await logs(`service logs web ${ALWAYS}`)).lines).toEqual(["web 1", "web 2", "web 3"]);
  expect((await logs(`service logs web --since ${between}`)).lines).toEqual(["web 2", "web 3"]);
  expect((await logs(`service logs shop/web ${ALWAYS}`)).lines).toHaveLength(3);
  const { lines } = await logs(`logs /shop ${ALWAYS}`);
  expect([lines.slice(0, 2), lines.slice(2).sort()]).toEqual([
    ["web 1", "web 2"],
    ["db 1", "web 3"],
  ]);
});

test("a stopped service has its launches too, and a missing one is reported", async () => {
  const it = await afterTwoCrashes();
  await it.run("stop web");
  expect(await it.logs(`service logs web ${ALWAYS}`, { gone: "web 1" })).toEqual({
    code: 1,
    err: expect.stringContaining("was not found"),
    lines: ["web 2", "web 3"],
  });
});
