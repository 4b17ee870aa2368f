import { expect, test } from "vitest";
import { AGENT_LIMITS_LABEL } from "../../../worker/protocol/task-checks.ts";
import { addFramework, secretLab } from "../../access/secret-lab.ts";

const tcp = { type: "TCP", tcp: { port: 80 } };
const ready = (http: object, name = "warm") => ({
  readiness_checks: [{ name, http: { port: 80, ...http } }],
});

test("the master refuses checks that cannot run, and names them", async () => {
  const { site } = await secretLab();
  const { launch } = await addFramework(site, site.admin);
  const cases: [object, string][] = [
    [{ health_checks: Array(15).fill(tcp), ...ready({}, "é".repeat(128)) }, "launched"],
    [{ health_checks: Array(16).fill(tcp) }, "at most 16 health checks"],
    [{ health_checks: [tcp, { type: "HTTP" }] }, "rimrock.health_checks[1] is of type HTTP"],
    [{ ignoring_http_1xx: [0] }, "has no HTTP health check at position 0"],
    [{ http_headers: [{ name: "A", value: "\n" }] }, "http_headers: A must have"],
    [ready({ path: "/a b" }), "readiness_checks[0]'s path contains a space"],
    [ready({ statuses: [99] }), "expects the invalid HTTP status 99"],
    [ready({}, "é".repeat(129)), "longer than 256 bytes"],
  ];
  for (const [rimrock, outcome] of cases)
    expect(await launch({ health_check: tcp, rimrock })).toContain(outcome);
  const command = { value: "true" };
  const executor = { executor_id: { value: "e" }, command };
  expect(await launch({ command: null, executor, rimrock: {} })).toContain(
    "custom executor does not run",
  );
  expect(await launch({ rimrock: {} }, { type: "CUSTOM", command })).toContain(
    "custom executor does not run",
  );
  expect(await launch({ rimrock: ready({}) }, { type: "DEFAULT" })).toBe("launched");
});

test.each([
  ["true", { lacks_several_checks: true, lacks_secrets: false, lacks_oci_runtime: true }],
  ["false", undefined],
])(
  "an older agent gets no such task; with the label %s its offer says %j",
  async (value, shown) => {
    const { site } = await secretLab({}, { runs_several_checks: undefined });
    const labels = { labels: [{ key: AGENT_LIMITS_LABEL, value }] };
    const { launch, events } = await addFramework(site, site.admin, { labels });
    expect(await launch({ rimrock: {} })).toMatch(/^TASK_ERROR: Agent .* upgrade/);
    expect(await launch({ health_check: tcp })).toBe("launched");
    expect(events.find(({ offers }) => offers).offers.offers[0].rimrock).toEqual(shown);
  },
);

test.each([10, 100_000])(
  "results with %i bytes of body reach reconciliation, but no operator",
  async (bytes) => {
    const { site, agent } = await secretLab();
    const { id, launch, send, events } = await addFramework(site, site.admin);
    await launch({ health_check: tcp, rimrock: ready({}) });
    const last_response = { status: 200, content_type: "", body: "x".repeat(bytes) };
    const rimrock = {
      ready: true,
      readiness_checks: [{ name: "warm", ready: true, last_response }],
    };
    const state = "TASK_RUNNING";
    const status = {
      task_id: { value: "t1" },
      state,
      uuid: btoa("0123456789abcdef"),
      healthy: true,
      rimrock,
    };
    const run_number = site.plane().state.tables.task.rows()[0]?.run;
    const updates = [{ framework_id: id, run_number, latest_state: state, status }];
    await site.json("/agent-link/v1/relay/relay-1/report", {
      as: agent.as,
      body: { ...agent.sender, report_number: 1, updates },
    });
    await send({ type: "RECONCILE", reconcile: {} });
    const tasks = JSON.stringify(await site.json("/api/v1", { body: { type: "GET_TASKS" } }));
    expect(tasks).toContain('"healthy":true');
    expect(tasks).not.toContain("warm");
    const answer = events.find(({ update }) => update?.status.reason === "REASON_RECONCILIATION");
    expect(answer.update.status).toMatchObject({ healthy: true, rimrock: { ready: true } });
  },
);
