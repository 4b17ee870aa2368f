/**
 * Whatever passes validation can be kept, launched, reported and shown again, in texts whose
 * characters take more room as JSON or as UTF-8 than they seem to.
 */
import { abortAllDurableObjects, reset } from "cloudflare:test";
import fc from "fast-check";
import { afterEach, expect, test } from "vitest";
import {
  EXECUTOR_INFO_BYTES,
  FRAMEWORK_INFO_BYTES,
  TASK_INFO_BYTES,
} from "../../worker/protocol/limits.ts";
import { utf8Length } from "../../worker/protocol/wire/utf8.ts";
import { post, request, scalar, TestAgent, TestFramework } from "./cluster.ts";
import { resetObjects } from "./reset-objects.ts";

afterEach(resetObjects);

const character = fc.constantFrom("a", '"', "\\", "\u0001", "é", "漢", "😀");
/** Around the limit: most of it is taken by one text. */
const share = fc.constantFrom(0.5, 0.9, 0.99, 1.01, 1.3);

/** So many characters that the text has this share of `limit` as JSON. */
function textOf(one: string, limit: number, part: number): string {
  return one.repeat(Math.floor((limit * part) / utf8Length(JSON.stringify(one).slice(1, -1))));
}

interface Long {
  readonly limit: number;
  readonly task: (text: string) => Record<string, unknown>;
}
const command = { value: "true" };
const long: Readonly<Record<string, Long>> = {
  labels: {
    limit: TASK_INFO_BYTES,
    task: (value) => ({ labels: { labels: [{ key: "long", value }] } }),
  },
  name: { limit: TASK_INFO_BYTES, task: (name) => ({ name }) },
  "an executor": {
    limit: EXECUTOR_INFO_BYTES,
    task: (source) => ({
      command: undefined,
      executor: { executor_id: { value: "e" }, command, source },
    }),
  },
};

interface ShownTask {
  readonly id: string;
  readonly name: string;
  readonly labels?: unknown;
  readonly state: string;
}

async function shownTask(list: "tasks" | "completed_tasks"): Promise<ShownTask | undefined> {
  const { frameworks } = await (await request("/state")).json<{
    frameworks: Record<"tasks" | "completed_tasks", ShownTask[]>[];
  }>();
  return frameworks[0]?.[list][0];
}

test.each(Object.entries(long))(
  "a task with long %s is refused with its path, or goes through its whole life",
  { timeout: 300_000 },
  async (_, { limit, task }) => {
    const check = async (one: string, part: number): Promise<void> => {
      await reset();
      let framework = await TestFramework.subscribe({ failover_timeout: 3600 });
      const { id } = framework;
      const agent = await TestAgent.register();
      const offer = (await framework.next("OFFERS")).offers?.offers[0];
      if (offer === undefined) throw new Error("an offer is expected");
      const wanted = task(textOf(one, limit, part));
      const answer = await framework.launch(offer, "t1", wanted);
      if (part > 1) {
        expect(await answer.text()).toMatch(/longer than \d+ bytes, mostly because of '[\w.[\]]+'/);
        expect(answer.status).toBe(400);
        // Other clients are unaffected.
        expect((await framework.launch(offer, "t1")).status).toBe(202);
        return;
      }
      expect([answer.status, await answer.text()]).toEqual([202, ""]);
      await abortAllDurableObjects();
      void agent.poll();
      const [run] = await agent.commands();
      expect(sameParts(run?.run_task?.task, wanted)).toBe(true);
      framework = await TestFramework.subscribe({ failover_timeout: 3600 }, { id });
      const reported = { state: "TASK_FINISHED", run: run?.number ?? 0 };
      expect((await agent.reportState(id, "t1", reported)).status).toBe(200);
      expect((await shownTask("tasks"))?.state).toBe("TASK_FINISHED");
      const { task_id, agent_id, uuid } = (await framework.next("UPDATE")).update?.status ?? {};
      const acknowledge = { task_id, agent_id, uuid };
      expect((await framework.call("ACKNOWLEDGE", { acknowledge })).status).toBe(202);
      await abortAllDurableObjects();
      const { name = "t1" } = wanted;
      const shown = await shownTask("completed_tasks");
      expect([shown?.id, shown?.name === name]).toEqual(["t1", true]);
    };
    await fc.assert(fc.asyncProperty(character, share, check), { numRuns: 6, seed: 1 });
  },
);

/** Compared here: to print a difference of a megabyte takes minutes. */
function sameParts(task: object | undefined, wanted: Record<string, unknown>): boolean {
  const given: Record<string, unknown> = { ...task };
  const text = ({ labels, name, executor }: Record<string, unknown>): string =>
    JSON.stringify([labels, name, (executor as { source?: string } | undefined)?.source]);
  return text({ name: "t1", ...wanted }) === text(given);
}

test.each(["a", '"', "漢"])(
  "a framework, an agent, a quota and a schedule with long texts of %s outlive the object",
  async (one) => {
    const name = textOf(one, FRAMEWORK_INFO_BYTES, 0.99);
    const { id } = await TestFramework.subscribe({ name, failover_timeout: 3600 });
    const text = textOf(one, 900_000, 1);
    const registered = await post("/agent-link/v1/register", {
      protocol_version: 1,
      session_id: "s",
      ip: "10.0.0.1",
      version: "1.12.0",
      agent_info: {
        hostname: "host",
        attributes: [{ name: "long", type: "TEXT", text: { value: text } }],
        resources: [scalar("cpus", 1)],
      },
    });
    expect(registered.status).toBe(200);
    const kind = textOf(one, 7_000_000, 1);
    const limits = { [kind]: { value: 5 } };
    const unavailability = { start: { nanoseconds: 1 } };
    const windows = [{ machine_ids: [{ hostname: kind }], unavailability }];
    const changes = [
      {
        type: "UPDATE_MAINTENANCE_SCHEDULE",
        update_maintenance_schedule: { schedule: { windows } },
      },
      { type: "UPDATE_QUOTA", update_quota: { quota_configs: [{ role: "web", limits }] } },
    ];
    for (const change of changes) expect((await post("/api/v1", change)).status).toBe(200);
    await abortAllDurableObjects();
    const state = await (await request("/state")).json<{
      frameworks: { id: string; name: string }[];
      slaves: { attributes: { long: string } }[];
    }>();
    expect(state.frameworks.map((each) => [each.id, each.name === name])).toEqual([[id, true]]);
    expect(state.slaves.map(({ attributes }) => attributes.long === text)).toEqual([true]);
    for (const type of ["GET_QUOTA", "GET_MAINTENANCE_SCHEDULE"]) {
      const shown = await (await post("/api/v1", { type })).text();
      expect(shown.toLowerCase().includes(JSON.stringify(kind))).toBe(true);
    }
  },
);

test("an agent gets tasks that are too long for one answer in several", {
  timeout: 120_000,
}, async () => {
  const framework = await TestFramework.subscribe({ failover_timeout: 3600 });
  const agent = await TestAgent.register({ cpus: 4 });
  const wanted: string[] = [];
  for (let accept = 0; accept < 6; accept++) {
    const offer = (await framework.next("OFFERS")).offers?.offers[0];
    if (offer === undefined) throw new Error("an offer is expected");
    const task_infos = [0, 1, 2, 3, 4].map((at) => {
      const value = `t${accept}-${at}`;
      wanted.push(value);
      return {
        // Names this long would exceed the principal's share of the master's memory.
        name: value,
        labels: { labels: [{ key: "long", value: "n".repeat(1_450_000) }] },
        task_id: { value },
        agent_id: offer.agent_id,
        resources: [scalar("cpus", 0.1), scalar("mem", 32)],
        command,
      };
    });
    const operations = [{ type: "LAUNCH", launch: { task_infos } }];
    const answer = await framework.call("ACCEPT", {
      accept: { offer_ids: [offer.id], operations, filters: { refuse_seconds: 0 } },
    });
    expect(answer.status).toBe(202);
  }
  const got: (string | undefined)[] = [];
  while (got.length < wanted.length) {
    got.push(...(await agent.commands()).map(({ run_task }) => run_task?.task.task_id.value));
  }
  expect(got).toEqual(wanted);
});
