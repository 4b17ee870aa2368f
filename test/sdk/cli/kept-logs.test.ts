/** `rimrock logs` for tasks that are long over, and `rimrock agent logs`. */
import { expect, onTestFinished, test, vi } from "vitest";
import { findOutput, inProcessTransport, Operator } from "../../../worker/sdk/index.ts";
import { MASTER_URL } from "../scripted-master.ts";
import { FakeCli } from "./fake-cli.ts";

const task = {
  id: "t",
  name: "web",
  state: "TASK_FAILED",
  framework: { id: "F" },
  agent: { id: "A" },
  resources: {},
  container_id: "c",
};
const kept = () => new Response("one\ntwo\n", { headers: { "Rimrock-Skipped-Bytes": "7" } });

function cliWith(answers: Record<string, () => Response>): FakeCli {
  const cli = new FakeCli();
  cli.master.other = async (request) =>
    answers[new URL(request.url).pathname]?.() ?? cli.files.answer(request);
  return cli;
}

const inHistory = {
  "/tasks/search": () => Response.json({ tasks: [] }),
  "/history/tasks": () => Response.json({ tasks: [task] }),
};

test("a task from history shows its sandbox if that is left, or else its kept tail", async () => {
  const cli = cliWith({ ...inHistory, "/task-output": kept });
  cli.files.write("/frameworks/F/executors/t/runs/c/stdout", "all\n");
  cli.files.write("/frameworks/F/executors/t/runs/c/stderr", "oops\n");
  expect([await cli.run("logs", "web"), cli.out, cli.err]).toEqual([0, "all\n", "oops\n"]);
  cli.files.failWith = 503;
  expect([await cli.run("logs", "-f", "--tail", "1", "web"), cli.out]).toEqual([0, "all\ntwo\n"]);
  expect(cli.err).toMatch(/copy in the storage bucket.*first 7 bytes/);
});

const SANDBOX = "/frameworks/F/executors/t/runs/c";

test.each([
  ["", "out\n", "err\n"],
  ["--stdout", "out\n", ""],
  ["--stderr", "", "err\n"],
  ["--stdout --stderr", "out\n", "err\n"],
])("logs %s prints each chosen stream to its own descriptor", async (flags, out, err) => {
  const cli = cliWith(inHistory);
  cli.files.write(`${SANDBOX}/stdout`, "out\n");
  cli.files.write(`${SANDBOX}/stderr`, "err\n");
  const code = await cli.run(...`logs web ${flags}`.trim().split(" "));
  expect([code, cli.out, cli.err]).toEqual([0, out, err]);
});

const at = (hour: number) => `2026-03-01T0${hour}:00:00.000Z`;

test.each([
  ["-t", `${at(1)} one\n${at(2)} two\n${at(2)} three\n${at(3)} four\n`],
  [`--since ${at(2)}`, "two\nthree\nfour\n"],
  [`--since ${at(3)}`, "four\n"],
  [`--since ${at(3)} --tail 3`, "four\n"],
  [`--since ${at(1)} --tail 2 -t`, `${at(2)} three\n${at(3)} four\n`],
  [`--since ${at(2)} -f`, "two\nthree\nfour\n"],
  [`--since ${at(4)}`, ""],
])("logs %s dates each line by its first byte", async (flags, out) => {
  const cli = cliWith(inHistory);
  cli.files.write(`${SANDBOX}/stdout`, "one\ntwo\nthree\nfour\n");
  cli.files.touch(`${SANDBOX}/stdout`, Date.parse(at(3)));
  const marks = `4 ${Date.parse(at(1))}\nnonsense\n10 ${Date.parse(at(2))}\n999 1\n`;
  cli.files.write(`${SANDBOX}/.stdout.times`, marks);
  const code = await cli.run("logs", "web", "--stdout", ...flags.split(" "));
  expect([code, cli.out, cli.err]).toEqual([0, out, ""]);
});

test("logs warns where it has no times, and rejects a time that it cannot read", async () => {
  const cli = cliWith({ ...inHistory, "/task-output": kept });
  expect([await cli.run("logs", "web", "--stdout", "-t"), cli.out]).toEqual([0, "one\ntwo\n"]);
  expect(cli.err).toContain("the copy in the storage bucket has no timestamps");
  cli.files.write(`${SANDBOX}/stdout`, "old\n");
  cli.files.touch(`${SANDBOX}/stdout`, Date.parse(at(3)));
  expect(await cli.run("logs", "web", "--stdout", "-t")).toBe(0);
  expect(cli.err).toContain("no timestamps were recorded for the stdout");
  expect(await cli.run("logs", "web", "--since", "yesterday")).not.toBe(0);
  expect(cli.err).toContain("--since must be an age like 90m");
});

test.each([
  [404, "was not found"],
  [502, "the bucket's trouble"],
])("without a sandbox, a %i for the tail ends with '%s'", async (status, sentence) => {
  const cli = cliWith({
    ...inHistory,
    "/task-output": () => new Response("the bucket's trouble", { status }),
  });
  expect([await cli.run("logs", "web"), cli.err]).toEqual([1, expect.stringContaining(sentence)]);
});

test("a machine that died unnoticed does not hold up the tail", async () => {
  vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout"] });
  onTestFinished(() => void vi.useRealTimers());
  const transport = inProcessTransport(({ method }) =>
    method === "GET" ? kept() : new Promise(() => {}),
  );
  const found = findOutput(new Operator({ master: MASTER_URL, transport }), task, "stdout");
  await vi.advanceTimersByTimeAsync(3_000);
  expect(await found).toMatchObject({ source: "BUCKET", skippedBytes: 7 });
});

test.each([
  [[], "1\n2\n3\n4\n"],
  [["--tail", "3"], "2\n3\n4\n"],
  [["--tail", "2"], "3\n4\n"],
  [["--tail", "0"], ""],
])("an agent's log with %j reaches into its older file", async (flags, expected) => {
  const agents = [
    { agent_info: { hostname: "node", id: { value: "A" } }, active: true, version: "1" },
  ];
  const cli = cliWith({ "/api/v1": () => Response.json({ get_agents: { agents } }) });
  cli.files.write("/slave/log.1", "1\n2\n");
  cli.files.write("/slave/log", "3\n4\n");
  expect([await cli.run("agent", "logs", "node", ...flags), cli.out]).toEqual([0, expected]);
});
