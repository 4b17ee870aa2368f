import { expect, test } from "vitest";
import { openShell } from "../api/shell.ts";

test("the flags of a gang reach its definition, and its exit code is the culprit's", async () => {
  const { cluster, operator, start } = await openShell({ agents: 2 });
  const line = "run --detach --json --name sim --gang 3 --per-agent 2 --pack -- solve";
  const { id } = JSON.parse((await start(line).end()).out);
  await cluster.advance(3_000);
  const { definition } = await operator.runs.get(id);
  expect(definition).toMatchObject({ instances: 3, gang: { perAgent: 2 }, placement: "pack" });
  cluster.onKill = (task) => task.end("TASK_FAILED", "Command exited with status 1");
  const last = cluster.tasks().find((task) => task.id === `${id}.3`);
  last.end("TASK_FAILED", "Command exited with status 7");
  await cluster.advance(3_000);
  expect((await start("runs wait sim").end()).code).toBe(7);
});

test("contradictory flags of a gang are usage errors", async () => {
  const { start } = await openShell({ agents: 0 });
  for (const [flags, message] of [
    ["--launcher", "--launcher needs --gang N"],
    ["--per-agent 2", "--per-agent needs --gang N"],
    ["--gang 2 --spread --pack", "--pack conflicts with --spread"],
    ["--gang 2 --instances 2", "--gang and --instances both set the number"],
    ["--gang 2 --each -", "--gang and --each both set the number"],
    ["--gang 2 --parallel 1", "--parallel conflicts with --gang"],
    ["--gang 591", "--gang"],
  ]) {
    const { code, err } = await start(`run ${flags} -- x`).end();
    expect([code, err]).toEqual([2, expect.stringContaining(message)]);
  }
});

test("an attached gang follows a member that had ended into the next attempt", async () => {
  const { cluster, start } = await openShell({ agents: 2 });
  cluster.onKill = () => {};
  cluster.onLaunch = (task) => {
    if (/\.2(_try2)?$/.test(task.id)) task.end("TASK_ERROR", "no such user");
  };
  const run = start("run --gang 2 --retries 1 --backoff 0s -- solve");
  for (const said of [".2 on agent-", ".2_try2 on agent-"]) {
    await run.says(said);
    for (const task of cluster.tasks()) task.end("TASK_ERROR");
    await cluster.advance(3_000);
  }
  expect(await run.end()).toMatchObject({ code: 125, err: expect.stringContaining("Member 1 on") });
});
