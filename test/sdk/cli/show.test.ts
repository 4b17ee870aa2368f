/** One page for one thing: what is on it, and which command helps next. */
import { beforeEach, expect, test } from "vitest";
import type * as master from "../../../worker/protocol/v1/master.ts";
import type * as mesos from "../../../worker/protocol/v1/mesos.ts";
import { decodeJson, encodeJson } from "../../../worker/protocol/wire/json.ts";
import { FakeCli } from "./fake-cli.ts";

const MINUTES_AGO = Date.now() / 1_000 - 600;

function task(id: string, framework: string, states: readonly mesos.TaskState[]): mesos.Task {
  return {
    name: "web",
    task_id: { value: id },
    framework_id: { value: framework },
    agent_id: { value: "c1-S1" },
    state: states.at(-1) ?? "TASK_STAGING",
    resources: [{ name: "cpus", type: "SCALAR", scalar: { value: 0.5 } }],
    statuses: states.map((state, at) => ({
      task_id: { value: id },
      state,
      timestamp: MINUTES_AGO + at,
      ...(state === "TASK_FAILED" && {
        reason: "REASON_CONTAINER_LIMITATION_MEMORY",
        message: "Memory limit exceeded\u001b[2J",
      }),
    })),
  };
}

let cli: FakeCli;

beforeEach(() => {
  cli = new FakeCli();
  const framework_info = { user: "root", name: "marathon", id: { value: "c1-0001" } };
  const answers: { readonly [T in master.CallType]?: master.Response } = {
    GET_TASKS: {
      type: "GET_TASKS",
      get_tasks: {
        tasks: [task("web-1", "c1-0001", ["TASK_STARTING", "TASK_RUNNING"])],
        completed_tasks: [task("web-0", "c1-0001", ["TASK_RUNNING", "TASK_FAILED"])],
      },
    },
    GET_AGENTS: {
      type: "GET_AGENTS",
      get_agents: {
        agents: [
          {
            agent_info: { hostname: "m1", id: { value: "c1-S1" } },
            active: true,
            version: "1",
            pid: "slave(1)@10.0.0.1:5051",
          },
        ],
      },
    },
    GET_FRAMEWORKS: {
      type: "GET_FRAMEWORKS",
      get_frameworks: {
        frameworks: [{ framework_info, active: true, connected: true, recovered: false }],
      },
    },
  };
  cli.master.other = async (request) => {
    const { pathname } = new URL(request.url);
    if (pathname === "/task-command") {
      return new Response('{"shell": false, "value": "serve", "arguments": ["serve", "a b"]}');
    }
    if (pathname !== "/api/v1") return new Response("", { status: 404 });
    const call = decodeJson("mesos.v1.master.Call", await request.text());
    const answer = call.ok ? answers[call.value.type ?? "UNKNOWN"] : undefined;
    return new Response(answer && encodeJson("mesos.v1.master.Response", answer));
  };
});

const lines = (): readonly string[] =>
  cli.out.split("\n").map((line) => line.replace(/ {2,}/g, "  "));

test("task show has the command of a task that lives, and how to see its output", async () => {
  expect([await cli.run("task", "show", "web-1"), cli.err]).toEqual([0, ""]);
  expect(lines()).toEqual(
    expect.arrayContaining([
      "task web-1",
      "  state  TASK_RUNNING for 10 min",
      "  command  serve 'a b'",
      "  resources  cpus 0.5",
      "  rimrock logs -f web-1  follow its output",
    ]),
  );
});

test("task show has why a task ended, with nothing in it that moves the cursor", async () => {
  expect([await cli.run("task", "show", "web-0"), cli.err]).toEqual([0, ""]);
  expect(cli.out).toContain("Out of memory: Memory limit exceeded?[2J");
  expect(cli.out).toContain("TASK_FAILED, 10 min ago");
  expect(cli.out).toContain("rimrock logs --all web-0");
});

test("agent show has its machine, its tasks that live, and what may be done to it", async () => {
  expect([await cli.run("agent", "show", "m1"), cli.err]).toEqual([0, ""]);
  expect(lines()).toEqual(
    expect.arrayContaining([
      "agent m1 (S1)",
      "  state  ACTIVE",
      "  machine  m1/10.0.0.1",
      "  0001/web-1  web  TASK_RUNNING",
    ]),
  );
  expect(cli.out).not.toContain("web-0");
});

test("framework show has its tasks, and counts those that are over", async () => {
  expect([await cli.run("framework", "show", "0001"), cli.err]).toEqual([0, ""]);
  expect(lines()).toEqual(
    expect.arrayContaining([
      "framework marathon (0001)",
      "tasks (1 completed, not shown)",
      "  0001/web-1  web  TASK_RUNNING  S1",
      "  rimrock why framework 0001  see which agents it can use, and why not the others",
    ]),
  );
});

test.each([
  ["task web-1", { id: "web-1", state: "TASK_RUNNING", command: "serve 'a b'", image: null }],
  ["agent S1", { id: "c1-S1", ip: "10.0.0.1", since: null, tasks: [{ id: "web-1" }] }],
  ["framework marathon", { id: "c1-0001", state: "ACTIVE", tasks: [{}, {}] }],
])("%s as JSON is one object", async (words, part) => {
  const [noun = "", word = ""] = words.split(" ");
  expect(await cli.run(noun, "show", word, "--json")).toBe(0);
  expect(JSON.parse(cli.out)).toMatchObject(part);
});

test.each(["task", "agent", "framework"])("%s show reports an unknown name", async (noun) => {
  expect(await cli.run(noun, "show", "nobody-at-all")).toBe(1);
  expect(cli.err).toContain(`there is no ${noun} "nobody-at-all"`);
  expect(await cli.run(noun, "show")).toBe(2);
});
