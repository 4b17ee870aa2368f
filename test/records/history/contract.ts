/** What every source of history must answer. */
import { randomBytes } from "node:crypto";
import { beforeAll, expect, test } from "vitest";
import { timeOf } from "../../../worker/protocol/records/records.ts";
import { infoOf, MARK, OWNER, ROLE, scalar, TASK } from "../../access/walk/lab.ts";
import type { Scene } from "./scene.ts";

export interface Backend {
  readonly source: string;
  start(): Promise<Scene>;
  /** Called when half of the history has happened, and when all of it has. */
  halfway?(scene: Scene): Promise<void>;
  atEnd?(scene: Scene): Promise<void>;
}

/** Too long for an index entry, and it does not compress. */
const LONG = String.fromCharCode(
  ...new Uint16Array(randomBytes(1_980).buffer).map((unit) => 0x4e00 + (unit % 20_000)),
);
const ODD = `Ä'); --%_\\u0000"{,}`;
const OWN = ["long-2", "long-1", "nightly", "sibling", "child", "b", "a"];
const ALL = [...OWN, TASK, "early"];

export function historyContract(backend: Backend): void {
  let scene: Scene;
  let middle = "";

  beforeAll(async () => {
    scene = await backend.start();
    const { lab } = scene;
    const inRole = (role: string) => ({
      resources: [{ ...scalar("cpus", 1), allocation_info: { role } }],
    });
    await scene.lose(["early"], { command: { value: "true", user: "root" } });
    await lab.call("MARK_AGENT_GONE", { agent_id: lab.session.agent_id });
    await lab.json("/api/v1/scheduler", lab.schedulerCall("TEARDOWN"));
    const roles = ["web", "web/shop", "web-2"];
    lab.tokens.framework = await lab.token("framework", "ann", roles);
    lab.framework = await lab.subscribe(lab.tokens.framework, { ...infoOf("site", "web"), roles });
    await scene.lose(["a", "b"], {
      name: "nightly",
      labels: { labels: [{ key: "tier", value: "x,y" }] },
    });
    await backend.halfway?.(scene);
    await scene.pass(1_000);
    middle = timeOf(scene.site.clock.nowMs);
    await scene.lose(["child"], {
      ...inRole("web/shop"),
      name: ODD,
      labels: { labels: [{ key: "tier" }, { key: ODD }] },
    });
    await scene.lose(["sibling"], inRole("web-2"));
    await scene.lose(["nightly"]);
    for (const id of ["long-1", "long-2"]) await scene.lose([id], { name: LONG + id });
    await backend.atEnd?.(scene);
  });

  test.each([
    ["", ALL],
    ["task=a", ["a"]],
    ["task=nightly", ["nightly", "b", "a"]],
    ["task=%00", []],
    ["role=web", OWN.filter((id) => id !== "sibling")],
    ["role=web/shop&state=lost,TASK_FAILED,lost", ["child"]],
    ["role=we", []],
    ["role=web&state=finished", []],
    ["state=finished,killed", []],
    ["state=lost,lost&framework=site", OWN],
    ["framework=site&role=web-2", ["sibling"]],
    ["agent=host", [TASK, "early"]],
    ["principal=ann", OWN],
    ["label=tier", ["child", "b", "a"]],
    ["label=tier=x,y", ["b", "a"]],
    [`label=tier&label=${encodeURIComponent(ODD)}`, ["child"]],
    [`task=${encodeURIComponent(ODD)}`, ["child"]],
    ["text=NIGHT", ["nightly", "b", "a"]],
    ["text=ä'", ["child"]],
    ["text=%25", ["child"]],
  ])("tasks?%s finds the same in one page and in many", async (query, ids) => {
    expect(await scene.taskIds(query)).toEqual(ids);
    expect(await scene.taskIds(`${query}&limit=2`)).toEqual(ids);
  });

  test("long names that differ only at their end are told apart", async () => {
    expect(await scene.taskIds(`task=${LONG}long-1&limit=1`)).toEqual(["long-1"]);
  });

  test("since includes its moment, and until excludes it", async () => {
    expect(await scene.taskIds(`since=${middle}`)).toEqual(ALL.slice(0, 5));
    expect(await scene.taskIds(`until=${middle}`)).toEqual(ALL.slice(5));
  });

  test("a page names its source and reach, and the last one has no cursor", async () => {
    const { tasks, ...rest } = await scene.lab.json(`/history/tasks?limit=${ALL.length}`);
    expect(rest).toEqual({ source: backend.source, reaches_back_to: tasks.at(-1).event.time });
    expect(await scene.lab.json("/history/tasks?task=none")).toEqual({ tasks: [], ...rest });
    const { events } = await scene.lab.json("/events/search?types=task.completed");
    expect(tasks).toEqual(
      events.map(({ task, ...event }: { task: object }) => ({ ...task, event })),
    );
  });

  test("frameworks, agents, operations and the audit have their entries", async () => {
    expect(await scene.all(`frameworks?role=${ROLE}&limit=1`)).toMatchObject([
      { state: "REMOVED", event: { type: "framework.removed" } },
      { state: "CONNECTED", event: { type: "framework.added" } },
    ]);
    expect(await scene.all("agents?agent=host&types=agent.added,agent.gone")).toMatchObject([
      { state: "GONE" },
      { state: "ACTIVE" },
    ]);
    expect(await scene.all("operations?call=RESERVE")).toMatchObject([{ roles: [ROLE] }]);
    expect(await scene.all("operations?call=reserve")).toHaveLength(1);
    expect(
      await scene.all(`audit?call=UPDATE_WEIGHTS&principal=${OWNER}&text=role+${ROLE}`),
    ).toMatchObject([{ changes: [{ after: "2" }] }]);
  });

  test("a framework sees only what is its own", async () => {
    const as = scene.lab.tokens.framework;
    expect(await scene.taskIds("limit=3", as)).toEqual(OWN);
    expect(await scene.taskIds(`principal=${OWNER}`, as)).toEqual([]);
    expect(await scene.all(`agents?role=${ROLE}`, as)).toEqual([]);
    for (const kind of ["frameworks", "agents", "operations"]) {
      expect(JSON.stringify(await scene.all(`${kind}?`))).toContain(MARK);
      expect(JSON.stringify(await scene.all(`${kind}?`, as))).not.toContain(MARK);
    }
  });

  test("today's access lists decide about yesterday's tasks", async () => {
    const as = await scene.lab.token("viewer", "vic");
    expect(await scene.site.status("/history/audit", { as })).toBe(403);
    await scene.lab.setAcls({
      view_tasks: [{ principals: { type: "NONE" }, users: { values: ["u"] } }],
    });
    expect(await scene.taskIds("limit=1", as)).toEqual(["early"]);
    await scene.lab.setAcls({});
  });

  test("another cluster has its own history", async () => {
    await scene.lab.json("/clusters", { body: { name: "twin" } });
    expect(await scene.lab.json("/c/twin/history/tasks")).toEqual({
      tasks: [],
      source: backend.source,
    });
  });
}
