import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test, vi } from "vitest";
import { parametersIn } from "../../../agent/cli/commands/run/queue-flags.ts";
import { FakeCli } from "../../sdk/cli/fake-cli.ts";
import { FakeFiles } from "../../sdk/fake-files.ts";
import { startRuns } from "./cluster.ts";

/** Each task writes its parameter, and fails with "bad", runs on with "slow", or else finishes. */
async function startCommands() {
  const started = await startRuns();
  const { cluster } = started;
  const files = new FakeFiles();
  cluster.onLaunch = (task) => {
    const variables = task.info.command?.environment?.variables ?? [];
    const parameter = variables.find(({ name }) => name === "RIMROCK_RUN_PARAMETER")?.value;
    const sandbox = `/frameworks/${task.launch.framework.id?.value}/executors/${task.id}/runs/c`;
    files.write(`${sandbox}/stdout`, `${parameter}\n`);
    files.write(`${sandbox}/stderr`, "");
    task.report({ state: "TASK_RUNNING", container_status: { container_id: { value: "c" } } });
    if (parameter === "bad") task.end("TASK_FAILED", "Command exited with status 3");
    else if (parameter !== "slow") task.end("TASK_FINISHED");
  };
  const newCli = () => {
    const cli = new FakeCli();
    cli.master.other = (request) =>
      request.url.includes("/agent/") ? files.answer(request) : cluster.fetch(request);
    return cli;
  };
  const rimrock = async (line: string) => {
    const cli = newCli();
    return { code: await cli.run(...line.split(" ")), out: cli.out, err: cli.err };
  };
  return { ...started, newCli, rimrock };
}

test("an attached array prints all output, and its failures can be read and retried", async () => {
  const { rimrock } = await startCommands();
  const folder = mkdtempSync(join(tmpdir(), "rimrock-each-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  writeFileSync(join(folder, "list"), "\ufeff$(é) 'a'\r\nbad\r\n\r\nc\r\n\r\n", "utf16le");
  const run = await rimrock(`run --each ${folder}/list --priority -2 -- work`);
  const lines = ["1 | $(é) 'a'", "2 | bad", "3 | c"];
  expect([run.code, run.out.trim().split("\n").sort()]).toEqual([3, lines]);
  expect(run.err).toMatch(/1 failed.*rimrock runs retry work-/s);
  expect((await rimrock("runs logs work")).out).toBe(`${lines.join("\n")}\n`);
  expect((await rimrock("runs logs --failed work")).out).toBe("2 | bad\n");
  expect((await rimrock("runs logs --instance 3 work")).out).toBe("c\n");
  expect((await rimrock("runs show work")).out).toMatch(/priority -2[\s\S]*tasks\n.*\.2 .* bad /);
  expect((await rimrock("runs retry work")).out).toContain("Queued 1 instance of work-");
  expect((await rimrock("runs wait work")).err).toContain("3 of 3 done (100%)");
  expect((await rimrock("runs logs -f --instance 2 work")).out).toBe("bad\nbad\n");
});

test("logs cover every page of an array, and leave out what has not started", async () => {
  const { api, cluster, rimrock } = await startCommands();
  const each = Array.from({ length: 300 }, (_, at) => (at < 205 ? `p${at}` : "slow"));
  await api.create({ command: "work", each, parallel: 30 });
  await cluster.advance(20_000);
  const lines = each.slice(0, 235).map((parameter, at) => `${at + 1} | ${parameter}\n`);
  expect(await rimrock("runs logs --stdout work")).toEqual({
    code: 0,
    out: lines.join(""),
    err: "",
  });
});

test("Ctrl-C kills an attached run in the queue", async () => {
  const { api, newCli } = await startCommands();
  const cli = newCli();
  cli.keyboard.type("slow\nslow");
  cli.keyboard.end();
  const code = cli.run("run", "--each", "-", "--parallel", "1", "work");
  await vi.waitUntil(() => cli.out === "1 | slow\n", 10_000);
  cli.interrupt();
  expect([await code, (await api.list()).runs[0].counts.KILLED]).toEqual([130, 2]);
});

test("the queue shows the order, the reason and the expected start", async () => {
  const { api, cluster, rimrock } = await startCommands();
  await api.create({ command: "blocker", cpus: 6, each: ["slow"], timeLimitSeconds: 600 });
  await api.create({ command: "later", cpus: 4 });
  await api.create({ command: "urgent", cpus: 4, priority: 5 });
  await cluster.advance(10_000);
  const [urgent, later] = (await api.queue()).runs;
  const startsInMs = Date.parse(urgent.expectedStart ?? "") - cluster.nowMs();
  expect([urgent.name, Math.round(startsInMs / 100_000)]).toEqual(["urgent", 6]);
  expect(later).toMatchObject({ place: 2, reason: "Queued behind 1 run of the same size." });
  expect((await rimrock("runs queue")).out).toMatch(/urgent-\w+ +\* +1 +5 +1 .*\nlater-/);
});

test.each([
  ["--array 0-9", "numbered from 1"],
  ["--array 3 --instances 3", "use only one"],
  ["--instances 100001", "100"],
  ["--each /missing/list", "cannot be read"],
])("run %s is rejected", async (flags, words) => {
  const cli = new FakeCli();
  expect(await cli.run("run", ...flags.split(" "), "work")).toBe(2);
  expect(cli.err).toContain(words);
});

test("parameters keep their inner spaces, and a file that is not a list is rejected", () => {
  expect(parametersIn(" a b \r#c\r\r\n \n\x1a")).toEqual({ ok: true, value: [" a b", "#c"] });
  const texts = ["\n", "a\ncaf\ufffd", "x".repeat(4_097), "a\n".repeat(100_001)];
  const errors = [/empty/, /line 2 is not valid UTF-8/, /line 1 exceeds/, /100,001 lines/];
  expect(texts.map(parametersIn)).toEqual(
    errors.map((error) => ({ ok: false, error: expect.stringMatching(error) })),
  );
});
