/** `task kill` and `framework teardown`: which calls they make, and who is asked first. */
import { beforeEach, describe, expect, test } from "vitest";
import type * as master from "../../../worker/protocol/v1/master.ts";
import type * as mesos from "../../../worker/protocol/v1/mesos.ts";
import { decodeJson, encodeJson } from "../../../worker/protocol/wire/json.ts";
import { FakeCli } from "./fake-cli.ts";

const task = (id: string, state: mesos.TaskState, framework = "c1-0001"): mesos.Task => ({
  name: id,
  task_id: { value: id },
  framework_id: { value: framework },
  agent_id: { value: "c1-S1" },
  state,
});

let cli: FakeCli;
let tasks: mesos.Task[];
let away: readonly object[];
/** Changes, as path and message. */
let changes: (readonly [path: string, message: unknown])[];

const framework = (id: string, name: string) => ({
  framework_info: { user: "", name, id: { value: id } },
  active: true,
  connected: true,
  recovered: false,
});

beforeEach(() => {
  cli = new FakeCli();
  changes = [];
  away = [];
  tasks = [
    task("web-1", "TASK_RUNNING"),
    task("web-2", "TASK_STAGING"),
    task("db", "TASK_UNREACHABLE"),
    task("old", "TASK_FINISHED"),
  ];
  cli.master.other = async (request) => {
    const { pathname } = new URL(request.url);
    const text = await request.text();
    if (pathname === "/unavailable-agents") return new Response(JSON.stringify({ agents: away }));
    if (pathname !== "/api/v1") {
      changes.push([pathname, JSON.parse(text)]);
      return new Response(null);
    }
    const call = decodeJson("mesos.v1.master.Call", text);
    const type = call.ok ? call.value.type : undefined;
    const answers: { readonly [T in master.CallType]?: master.Response } = {
      GET_TASKS: { type: "GET_TASKS", get_tasks: { tasks } },
      GET_FRAMEWORKS: {
        type: "GET_FRAMEWORKS",
        get_frameworks: {
          frameworks: [framework("c1-0001", "web"), framework("c1-0002", "batch")],
          completed_frameworks: [framework("c1-0000", "web"), framework("c1-0003", "gone")],
        },
      },
    };
    const answer = answers[type ?? "UNKNOWN"];
    if (answer === undefined) changes.push([pathname, JSON.parse(text)]);
    return new Response(answer && encodeJson("mesos.v1.master.Response", answer));
  };
});

describe("task kill", () => {
  test("sends one call a task, and says what happens to it", async () => {
    expect(await cli.run("task", "kill", "web-1", "web-2", "db", "old", "web-1")).toBe(0);
    expect(cli.out.split("\n")).toEqual([
      "web-1 is being killed",
      "web-2 is being killed before it starts",
      "db will be killed when agent S1 reconnects; until then it may keep running",
      "old has already exited (TASK_FINISHED)",
      "",
    ]);
    const killed = (task_id: string) => ["/kill-task", { framework_id: "c1-0001", task_id }];
    expect(changes).toEqual([killed("web-1"), killed("web-2"), killed("db")]);
  });

  test("says when the task's agent was stopped, and has to come back first", async () => {
    const agent = { id: "c1-S1", hostname: "m1", ip: "10.0.0.1", state: "LEFT", since: 1 };
    const facts = { service: "ACTIVE", version: "1", registered: 1, tasks: 1 };
    away = [{ ...agent, ...facts }];
    expect(await cli.run("task", "kill", "web-1")).toBe(0);
    expect(cli.out).toContain("will be killed when agent m1 (S1) reconnects");
  });

  test("passes on how long it may take to end", async () => {
    expect(await cli.run("task", "kill", "web-1", "--grace", "2secs")).toBe(0);
    expect(changes).toMatchObject([
      ["/kill-task", { kill_policy: { grace_period: { nanoseconds: 2e9 } } }],
    ]);
    expect(await cli.run("task", "kill", "web-1", "--grace", "soon")).toBe(2);
  });

  test("a name that is wrong, or that several have, ends nothing at all", async () => {
    expect(await cli.run("task", "kill", "db", "web-3")).toBe(1);
    expect(cli.err).toBe('rimrock: there is no task "web-3": did you mean "web-1"?\n');
    cli.err = "";
    expect(await cli.run("task", "kill", "web")).toBe(1);
    expect(cli.err).toContain("0001/web-1 (TASK_RUNNING), 0001/web-2 (TASK_STAGING)");
    expect(changes).toEqual([]);
  });

  test("--wait waits for the end, and says how it came", async () => {
    const message = "Killed by an operator: Command terminated with signal Terminated";
    const killing = cli.run("task", "kill", "web-1", "--wait");
    await cli.master.until(() => changes.length === 1);
    const state = "TASK_KILLED" as const;
    const statuses = [{ task_id: { value: "web-1" }, state, message }];
    tasks = [{ ...task("web-1", state), statuses }];
    expect(await killing).toBe(0);
    expect(cli.out).toBe(`web-1 is being killed\nweb-1 TASK_KILLED: ${message}\n`);
  });

  test("a task that ends while it is looked for is not a failure, but another refusal is", async () => {
    const take = cli.master.other;
    cli.master.other = async (request) => {
      if (!request.url.endsWith("/kill-task")) return take(request);
      tasks = [task("web-1", "TASK_FINISHED"), task("web-2", "TASK_RUNNING")];
      return new Response("The task has ended already.", { status: 400 });
    };
    expect(await cli.run("task", "kill", "web-1")).toBe(0);
    expect(await cli.run("task", "kill", "web-2")).toBe(1);
  });
});

describe("framework teardown", () => {
  test.each(["c1-0001", "0001", "web"])("knows a framework as '%s'", async (word) => {
    expect(await cli.run("framework", "teardown", word)).toBe(0);
    const teardown = { framework_id: { value: "c1-0001" } };
    expect(changes).toEqual([["/api/v1", { type: "TEARDOWN", teardown }]]);
    expect(cli.out).toBe("removed framework web (0001)\n");
  });

  test.each([
    ["wbe", 'rimrock: there is no framework "wbe": did you mean "web"?\n'],
    ["gone", "rimrock: framework gone (0003) has already been removed\n"],
    [
      "c1-",
      'rimrock: "c1-" matches 2 frameworks; specify one of: c1-0001 (web), c1-0002 (batch)\n',
    ],
  ])("does nothing to '%s', and says why", async (word, sentence) => {
    expect(await cli.run("framework", "teardown", word)).toBe(1);
    expect([cli.err, changes]).toEqual([sentence, []]);
  });
});

describe("a user at a terminal", () => {
  beforeEach(() => {
    cli.keyboard.isTerminal = true;
    cli.keyboard.window = { rows: 24, columns: 80 };
  });

  test.each([
    ["y\n", 0, 1],
    [" Yes\r", 0, 1],
    ["n\n", 1, 0],
    ["\n", 1, 0],
    ["yesterday\n", 1, 0],
  ])("is asked before a teardown, and answers %j", async (typed, code, done) => {
    cli.keyboard.type(typed);
    expect(await cli.run("framework", "teardown", "web")).toBe(code);
    expect(cli.err).toContain(
      "Permanently remove framework web (0001) and kill its 3 tasks? [y/N] ",
    );
    expect(changes).toHaveLength(done);
  });

  test("who closes the input has not said yes", async () => {
    cli.keyboard.end();
    expect(await cli.run("task", "kill", "web-1", "db")).toBe(1);
    expect(cli.err).toBe(
      "Kill 2 tasks: web-1, db? [y/N] \nrimrock: canceled; nothing was changed\n",
    );
    expect(changes).toEqual([]);
  });

  test("is not asked after --yes, before one kill, or when a program reads the output", async () => {
    expect(await cli.run("task", "kill", "web-1", "db", "--yes")).toBe(0);
    expect(await cli.run("task", "kill", "web-1")).toBe(0);
    cli.keyboard.window = undefined;
    expect(await cli.run("framework", "teardown", "web")).toBe(0);
    expect(changes).toHaveLength(4);
    expect(cli.err).toBe("");
  });
});
