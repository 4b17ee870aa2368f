/** The agents that Mesos' lists leave out: which, since when, and what runs on them. */
import { expect, test } from "vitest";
import { getUnavailableAgents } from "../../../worker/core/operator/rimrock/reads.ts";
import type * as rimrock from "../../../worker/protocol/rimrock/operator.ts";
import { play } from "../../scenarios/play.ts";
import { World } from "../../scenarios/world.ts";

function read({ host }: World): rimrock.UnavailableAgents {
  const reading = getUnavailableAgents(host.state);
  for (;;) {
    const { done, value } = reading.next();
    if (done !== true) continue;
    if (!value.ok) throw new Error("agents are read");
    return value.value.unavailable_agents ?? {};
  }
}

test("an agent that fell silent is named until it returns, the latest first", () => {
  const world = new World();
  const lines = ["framework f1 --roles=web", "agent a1 cpus=4 mem=1024", "agent a2 cpus=1 mem=64"];
  for (const line of lines) play(world, line);
  expect(read(world)).toEqual({ agents: [], left_out: 0 });
  play(world, "accept f1 o1 launch t1 cpus=1 mem=32");
  play(world, "got a1");
  const silentMs = world.host.nowMs;
  play(world, "silent a1");
  play(world, "tick 60secs");
  play(world, "silent a2");
  const { agents = [] } = read(world);
  expect(agents.map(({ hostname, state, tasks }) => [hostname, state, tasks])).toEqual([
    ["a2", "UNREACHABLE", 0],
    ["a1", "UNREACHABLE", 1],
  ]);
  expect(agents[1]).toMatchObject({ since: silentMs / 1_000, service: "ACTIVE" });
  play(world, "returns a1 --tasks=f1/t1:TASK_RUNNING");
  expect(read(world).agents).toMatchObject([{ hostname: "a2" }]);
});

test("an agent that can start nothing, or was stopped, is named with its reason", () => {
  const world = new World();
  for (const name of ["a1", "a2", "a3"]) play(world, `agent ${name} cpus=4 mem=1024`);
  play(world, "says a1 2 its-disk-is-full");
  play(world, "says a2 2 --leaves");
  play(world, "says a3 2");
  const { agents = [] } = read(world);
  expect(agents.map(({ hostname, state, why }) => [hostname, state, why])).toEqual([
    ["a1", "OBSTRUCTED", "its disk is full"],
    ["a2", "LEFT", "the agent process was stopped; any remaining tasks keep running"],
  ]);
});

test("of very many the latest are named and the others counted", () => {
  const world = new World();
  play(world, "agent a1 cpus=1 mem=32");
  play(world, "silent a1");
  const { agent } = world.host.state.tables;
  const [row] = agent.rows();
  if (row === undefined) throw new Error("there is an agent");
  for (let at = 1; at <= 1_000; at++) {
    const id = `c-S${at}` as typeof row.id;
    agent.put({ ...row, seq: row.seq + at, id, connection: { state: "UNREACHABLE", sinceMs: at } });
  }
  const { agents = [], left_out } = read(world);
  expect([agents.length, left_out]).toEqual([1_000, 1]);
  expect(agents.some(({ id }) => id === "c-S1")).toBe(false);
});
