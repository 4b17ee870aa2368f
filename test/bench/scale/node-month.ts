/**
 * What the platform bills for an idle hour of an open cluster, time awake included. The production
 * hosts and agents run on virtual time, and objects sleep after ten idle seconds.
 */
import type { LinkMode } from "../../../agent/shell/link/socket-transport.ts";
import { STORE_BOUNDS } from "../../../worker/durable/store/bounds.ts";
import { ControlPlane } from "../../control-plane/control-plane.ts";
import { clusterLink } from "../../simulator/agent-link.ts";
import { AgentNode } from "../../simulator/agent-node.ts";
import { rpc } from "../../simulator/network.ts";
import { faultKinds, optionsOf } from "../../simulator/options.ts";
import { World } from "../../simulator/world.ts";
import { counts, priced } from "../cost.ts";
import type { Benchmark, Measured } from "../figure.ts";

const NODES = 1_000;
const HOUR_MS = 3_600_000;
const HOURS_PER_MONTH = 720;
const WARM_UP_MS = 360_000;
const SLEEP_AFTER_MS = 10_000;
const DOLLARS_PER_MONTH_AWAKE = 4.15;
/** Pings are counted too, although the platform may not bill those that it answers itself. */
const FRAMES_PER_REQUEST = 20;

export const nodeMonth: Benchmark = {
  name: "scale/node-month",
  measure: async () => [await measure("socket", 3), await measure("poll", 50)],
};

async function measure(link: LinkMode, atMost: number): Promise<Measured> {
  const world = new World(optionsOf(1, { long: false }, faultKinds), { checked: false });
  const { clock } = world;
  let betweenObjects = 0;
  const plane = new ControlPlane({
    clock,
    storeBounds: STORE_BOUNDS,
    network: (call) => {
      betweenObjects++;
      return rpc(world, call);
    },
  });
  for (let at = 0; at < NODES; at++) {
    const name = `agent${at}`;
    const options = { name, info: { hostname: name }, controlPlane: clusterLink(plane), link };
    clock.after(25 * at, () => new AgentNode(world, options));
  }
  await clock.runUntil(clock.nowMs + WARM_UP_MS);
  const relayIds = plane.state.tables.relay.rows().map(({ id }) => id);
  const objects = [plane.master, ...relayIds.map((id) => plane.relay(id))];
  const totals = () => {
    const frames = relayIds.map((id) => plane.sockets(id).received);
    const events = sum(frames.map((received) => received.events));
    const pings = sum(frames.map((received) => received.pings));
    const calls = sum(objects.map(({ billed }) => billed.requests)) - events;
    const alarms = sum(objects.map(({ billed }) => billed.alarmsSet));
    return {
      workerRequests: calls - betweenObjects - alarms,
      objectRequests: calls + (events + pings) / FRAMES_PER_REQUEST,
      rowsWritten: plane.store.rowsWritten + plane.relayRowsWritten + alarms,
      awakeMs: sum(objects.map(({ awakeMs }) => awakeMs)),
    };
  };
  // A socket is replaced once an hour. A node polls ten times in 285 s.
  const spanMs = link === "poll" ? 285_000 : HOUR_MS;
  const before = totals();
  for (let passedMs = 0; passedMs < spanMs; passedMs += 1_000) {
    await clock.runUntil(clock.nowMs + 1_000);
    for (const object of objects) object.sleep(SLEEP_AFTER_MS);
  }
  const after = totals();
  const name = `a month of ${NODES} idle nodes, ${link}; counts of an hour`;
  const { figure, samples, facts } = priced(
    name,
    counts((kind) => ((after[kind] - before[kind]) * HOUR_MS) / spanMs),
    HOURS_PER_MONTH,
  );
  const objectsAwake = (after.awakeMs - before.awakeMs) / spanMs;
  return {
    figure: { ...figure, budget: { atMost } },
    samples: [sum(samples) + objectsAwake * DOLLARS_PER_MONTH_AWAKE],
    facts: { ...facts, objectsAwake },
  };
}

function sum(amounts: readonly number[]): number {
  return amounts.reduce((total, amount) => total + amount, 0);
}
