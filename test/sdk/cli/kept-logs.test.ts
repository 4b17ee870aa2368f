/** `rimrock logs` for tasks that are long over, and `rimrock agent logs`. */
import { expect, onTestFinished, test, vi } from "vitest";
import { findOutput, inProcessTransport, Operator } from "../../../worker/sdk/index.ts";
import { MASTER_URL } from "../fake-master.ts";
import { FakeCli } from "./fake-cli.ts";

const task = {
  id: "t",
  name: "web",
  state: "TASK_FAILED",
  framework: { id: "F" },
  agent: { id: "A" },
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
  expect([await cli.run("logs", "web"), cli.out, cli.err]).toEqual([0, "all\n", ""]);
  cli.files.failWith = 503;
  expect([await cli.run("logs", "-f", "--tail", "1", "web"), cli.out]).toEqual([0, "all\ntwo\n"]);
  expect(cli.err).toMatch(/kept tail.*first 7 bytes/);
});

test.each([
  [404, "is not there (any more)"],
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
