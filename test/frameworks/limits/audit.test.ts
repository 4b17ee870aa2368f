/** Commands to services, jobs and runs in the audit log. */
import { expect, test } from "vitest";
import { MemoryTexts } from "../../../agent/testing/hosts/texts.ts";
import { AUDIT_ENTRIES_MAX } from "../../../worker/core/state/constants.ts";
import { Announcements } from "../../../worker/frameworks/host/announcements.ts";
import { Store } from "../../../worker/frameworks/host/store.ts";
import type { AuditEntry } from "../../../worker/protocol/rimrock/operator.ts";
import { World } from "../../scenarios/world.ts";
import { startTeams, times } from "./teams.ts";

async function begin() {
  const { cluster, modest } = await startTeams({ agents: 1 });
  const entries = async (): Promise<AuditEntry[]> =>
    (await cluster.request("GET", "/audit?limit=1000")).json.entries;
  let seen = (await entries()).length;
  /** Sends the request, and returns the new entries. */
  const logged = async (method: string, path: string, body?: unknown) => {
    const { status, text } = await modest(method, path, body);
    expect(status, text).toBeLessThan(300);
    await cluster.advance(30_000);
    const added = (await entries()).toReversed().slice(seen);
    seen += added.length;
    const lines = added.map(({ principal, call, changes = [] }) => {
      const parts = changes.map(
        ({ subject, field, before = "-", after = "-" }) =>
          `${subject} ${field} ${before} > ${after}`,
      );
      return `${principal} ${call}: ${parts.join(", ")}`;
    });
    return lines.join("\n").replace(/\d{4}-\d\d-\d\dT\S+Z/g, "T");
  };
  return { cluster, modest, entries, logged };
}

const web = { id: "/web", cmd: "./v1", cpus: 0.1, env: { PASSWORD: "hunter2" } };

test("our API logs each change of a service once, without its definition", async () => {
  const { cluster, entries, logged } = await begin();
  expect([
    await logged("POST", "/services?plan=true", web),
    await logged("POST", "/services", web),
    await logged("POST", "/services", web),
    await logged("POST", "/services", { ...web, cmd: "./v2" }),
    await logged("POST", "/services/scale?id=/web&instances=2"),
    await logged("POST", "/services/restart?id=/web"),
    await logged("POST", "/services/rollback?id=/web"),
  ]).toEqual([
    "",
    "modest DEPLOY_SERVICE: service /web version - > T, service /web instances - > 1",
    "",
    "modest DEPLOY_SERVICE: service /web version T > T",
    "modest SCALE_SERVICE: service /web version T > T, service /web instances 1 > 2",
    "modest RESTART_SERVICE: service /web version T > T",
    "modest ROLL_BACK_SERVICE: service /web version T > T",
  ]);
  cluster.loseCalls(2, "ANSWER");
  expect(await logged("POST", "/services/delete?id=/web")).toBe(
    "modest DELETE_SERVICE: service /web version T > -, service /web instances 2 > -",
  );
  await cluster.restartMaster();
  const all = await entries();
  expect(all[0]).toMatchObject({
    call: "DELETE_SERVICE",
    credential: expect.stringMatching(/^\w{16}$/),
  });
  const history = (await cluster.request("GET", "/history/audit?principal=modest")).text;
  expect(history).toContain("DELETE_SERVICE");
  expect(JSON.stringify(all)).not.toContain("hunter2");
});

test("Marathon's API logs deploys, kills, cancellations and deletions", async () => {
  const { modest, logged } = await begin();
  expect(await logged("POST", "/v2/apps", { ...web, id: "/shop/web" })).toMatch(
    /^modest DEPLOY_SERVICE: service \/shop\/web .*group \/shop state - > saved$/,
  );
  expect(await logged("DELETE", "/v2/apps/shop/web/tasks")).toMatch(
    /^modest KILL_INSTANCES: instance shop_web\S+ state - > killed$/,
  );
  const { deploymentId } = (await modest("PUT", "/v2/apps/shop/web", { cpus: 99 })).json;
  expect(await logged("DELETE", `/v2/deployments/${deploymentId}`)).toContain(
    `modest CANCEL_DEPLOYMENT: deployment ${deploymentId} state - > rolled back, service /shop/web version`,
  );
  expect(await logged("DELETE", "/v2/groups/shop")).toMatch(
    /^modest DELETE_SERVICE: service \/shop\/web .*group \/shop state - > deleted$/,
  );
});

test("both APIs of jobs log changes and manual runs, but not scheduled runs", async () => {
  const { logged } = await begin();
  const job = { name: "a", cmd: "./work", schedule: "*/10 * * * * *" };
  const chronos = { name: "c", command: "./work", schedule: "R/2099-01-01T00:00:00Z/PT1H" };
  expect([
    await logged("POST", "/jobs", job),
    await logged("POST", "/jobs", job),
    await logged("POST", "/jobs", { ...job, cmd: "./next" }),
    await logged("POST", "/jobs/pause?name=a"),
    await logged("POST", "/jobs/kill?name=a"),
    await logged("POST", "/jobs/run?name=a", {}),
    await logged("POST", "/jobs/delete?name=a"),
    await logged("POST", "/v1/scheduler/iso8601", chronos),
    await logged("PUT", "/v1/scheduler/job/c"),
    await logged("DELETE", "/v1/scheduler/job/c"),
  ]).toEqual([
    "modest SAVE_JOB: job a state - > created",
    "",
    "modest SAVE_JOB: job a state - > changed",
    "modest PAUSE_JOB: job a state - > paused",
    "modest KILL_JOB_RUNS: job a run T state - > killed",
    "modest RUN_JOB: job a run T state - > started",
    "modest DELETE_JOB: job a state - > deleted",
    "modest SAVE_JOB: job c state - > created",
    "modest RUN_JOB: job c run T state - > started",
    "modest DELETE_JOB: job c state - > deleted",
  ]);
});

test("a run is logged when it is created and when it is killed", async () => {
  const { logged } = await begin();
  const created = await logged("POST", "/runs?key=k", { command: "work" });
  const [, id] = /^modest CREATE_RUN: run (\S+) instances - > 1$/.exec(created) ?? [];
  expect(await logged("POST", "/runs?key=k", { command: "work" })).toBe("");
  expect(await logged("POST", `/runs/${id}/kill`)).toBe(
    `modest KILL_RUN: run ${id} state - > killed`,
  );
});

test("a large deployment is one entry, which counts the changes that it leaves out", async () => {
  const { entries, logged } = await begin();
  await logged(
    "POST",
    "/services",
    times(100, (at) => ({ ...web, id: `/a${at}`, instances: 0 })),
  );
  const [{ changes = [], changes_left_out = 0 } = {}] = await entries();
  expect([changes.length < 50, changes.length + changes_left_out]).toEqual([true, 200]);
});

test("one team's commands push out neither an operator's changes nor another team's", () => {
  const world = new World();
  const update_weights = { weight_infos: [{ role: "web", weight: 2 }] };
  world.apply({ type: "OPERATOR_CALL", call: { type: "UPDATE_WEIGHTS", update_weights } });
  const by = (principal: string) => ({
    atMs: 0,
    principal,
    call: "RUN_JOB",
    changes: [],
    leftOut: 0,
  });
  const audits = [by("modest"), ...times(AUDIT_ENTRIES_MAX + 5, () => by("greedy"))];
  world.host.apply({
    type: "BUILT_IN_ANNOUNCES",
    name: "jobs",
    announced: "1",
    announcements: [],
    audits,
  });
  const rows = world.host.state.tables.audit.rows();
  expect(rows).toHaveLength(AUDIT_ENTRIES_MAX + 1);
  expect(rows.slice(0, 2)).toMatchObject([{ call: "UPDATE_WEIGHTS" }, { principal: "modest" }]);
});

test("an older master gets the events, and no audit entries", () => {
  const texts = new MemoryTexts();
  const queue = new Announcements(new Store(texts));
  const event = { type: "job.saved", id: "a", message: "", role: "*" } as const;
  const sent = texts.transaction(() => {
    queue.add({ audit: { atMs: 0, call: "SAVE_JOB", changes: [], leftOut: 0 } }, "1");
    queue.add(event, "2");
    const delivered = { subscription: "s", events: [], announced: undefined };
    const first = queue.after(delivered);
    return [first, queue.after({ ...delivered, announced: first.at(-1)?.[0] })];
  });
  expect([sent, queue.isEmpty]).toEqual([[[[expect.any(String), event]], []], true]);
});
