/** The random simulations have too few tasks for a teardown in portions. */

import { expect, test } from "vitest";
import { linkModes } from "../../agent/host/link/socket-transport.ts";
import { ControlPlane } from "../../agent/testing/hosts/control-plane.ts";
import { rpc } from "../../agent/testing/hosts/network.ts";
import { checkInvariants } from "../../worker/core/invariants.ts";
import { REMOVED_RUNS_PER_TURN as PORTION } from "../../worker/core/state/constants.ts";
import type * as scheduler from "../../worker/protocol/v1/scheduler.ts";
import { faultyStore } from "../control-plane/checked-store.ts";
import { leftOver, unequalDisk } from "../control-plane/checks.ts";
import { clusterLink } from "./agent-link.ts";
import { AgentNode, agentInfo } from "./agent-node.ts";
import { FrameworkClient } from "./framework-client.ts";
import { faultKinds, optionsOf } from "./options.ts";
import { World } from "./world.ts";

/** Three portions, which end amid the tasks of an agent. */
const TASKS_PER_AGENT = 48;
const AGENTS = Math.ceil((2 * PORTION + 1) / TASKS_PER_AGENT);
const TASKS = AGENTS * TASKS_PER_AGENT;

test("a teardown ends every container although the master crashes at each portion", async () => {
  const world = new World(optionsOf(1, { long: false }, faultKinds), { checked: false });
  const { clock, truth } = world;
  const leftAtCrashes: number[] = [];
  const plane: ControlPlane = new ControlPlane({
    clock,
    network: (call) => rpc(world, call),
    openStore: faultyStore({
      failsWrite: () => false,
      syncMs: () => 1,
      // In turn, a portion reaches the disk without its effects, and is lost whole.
      survivors: (pending) => (leftAtCrashes.length % 2 === 1 ? pending : 0),
      onDurable: (writes) => truth.masterDid(writes),
    }),
    observeMaster: (state) => {
      const before = state.tables.task.size;
      return () => {
        if (state.tables.task.size >= before) return;
        expect(checkInvariants(state)).toEqual([]);
        leftAtCrashes.push(state.tables.task.size);
        plane.master.evict();
      };
    },
  });
  const agents = Array.from({ length: AGENTS }, (_, at) => {
    const name = `agent${at}`;
    const info = agentInfo(name, { cpus: TASKS_PER_AGENT, mem: 1, disk: 1, ports: 1 });
    const link = linkModes[at % linkModes.length];
    return new AgentNode(world, { name, info, link, controlPlane: clusterLink(plane) });
  });
  const framework: FrameworkClient = new FrameworkClient(world, {
    name: "large",
    info: { user: "root", name: "large", failover_timeout: 86_400 },
    master: plane.cluster.master,
    onEvent: (event) => leftAtCrashes.length === 0 && fillAgents(world, framework, event),
    onLost: () => {},
  });
  framework.subscribe();
  await clock.runUntil(clock.nowMs + 5_000);
  const running = () => [...truth.runs.values()].filter(({ started, end }) => started && !end);
  expect(running()).toHaveLength(TASKS);

  // One agent misses its command for a while, and one until it is unreachable.
  agents[0]?.cutOff(20_000);
  agents[1]?.cutOff(200_000);
  const { id = "" } = framework;
  framework.tearDown();
  // Only the master's own alarm and its relay continue the teardown.
  framework.crash(86_400_000);
  await clock.runUntil(clock.nowMs + 600_000);
  await plane.wake();

  const last = TASKS - 2 * PORTION;
  expect(leftAtCrashes).toEqual([TASKS - PORTION, last, last, 0, 0]);
  expect([running(), truth.problems, [...truth.removedFrameworks]]).toEqual([[], [], [id]]);
  expect(agents.flatMap((agent) => agent.unfinished() ?? [])).toEqual([]);
  expect(leftOver(plane.state, () => false)).toBeUndefined();
  expect(unequalDisk(plane.state, plane.store.disk)).toBeUndefined();
});

/** Acknowledges nothing, so the teardown also finds updates in flight. */
function fillAgents(world: World, framework: FrameworkClient, { offers }: scheduler.Event): void {
  const resources = [{ name: "cpus", type: "SCALAR", scalar: { value: 1 } } as const];
  for (const { id, agent_id } of offers?.offers ?? []) {
    const task_infos = Array.from({ length: TASKS_PER_AGENT }, () => {
      const name = String(world.newIntent());
      const command = { value: `run 86400000 exit 0 term 0 intent ${name}` };
      return { name, task_id: { value: name }, agent_id, resources, command };
    });
    const operations = [{ type: "LAUNCH", launch: { task_infos } } as const];
    framework.call({ type: "ACCEPT", accept: { offer_ids: [id], operations } });
  }
}
