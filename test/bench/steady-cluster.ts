/**
 * What the platform bills for an open cluster in a steady state, time awake included. The
 * production hosts and agents run on virtual time, and objects sleep after ten idle seconds.
 */

import type { LinkMode } from "../../agent/shell/link/socket-transport.ts";
import { ControlPlane } from "../../agent/testing/hosts/control-plane.ts";
import { rpc } from "../../agent/testing/hosts/network.ts";
import type { MasterSettings } from "../../worker/core/state/settings.ts";
import { STORE_BOUNDS } from "../../worker/durable/store/bounds.ts";
import {
  type BilledUsage,
  billedUsage,
  MESSAGES_PER_REQUEST,
  MONTH_MS,
} from "../../worker/protocol/billing.ts";
import type * as mesos from "../../worker/protocol/v1/mesos.ts";
import { checkedStore } from "../control-plane/checked-store.ts";
import { clusterLink } from "../simulator/agent-link.ts";
import { AgentNode } from "../simulator/agent-node.ts";
import { faultKinds, optionsOf } from "../simulator/options.ts";
import { World } from "../simulator/world.ts";

const SLEEP_AFTER_MS = 10_000;

interface Options {
  readonly nodes: number;
  readonly link: LinkMode;
  readonly resources?: readonly mesos.Resource[];
  readonly settings?: Partial<MasterSettings>;
}

export class SteadyCluster {
  readonly world = new World(optionsOf(1, { long: false }, faultKinds), { checked: false });
  readonly plane: ControlPlane;
  callsBetweenObjects = 0;

  constructor({ nodes, link, resources, settings }: Options) {
    const { world } = this;
    this.plane = new ControlPlane({
      clock: world.clock,
      openStore: checkedStore(STORE_BOUNDS),
      settings,
      network: (call) => {
        this.callsBetweenObjects++;
        return rpc(world, call);
      },
    });
    for (let at = 0; at < nodes; at++) {
      const name = `agent${at}`;
      const info = { hostname: name, resources };
      const options = { name, info, controlPlane: clusterLink(this.plane), link };
      world.clock.after(25 * at, () => new AgentNode(world, options));
    }
  }

  pass(spanMs: number): Promise<void> {
    return this.world.clock.runUntil(this.world.clock.nowMs + spanMs);
  }

  /** Counts for `spanMs`, and projects that to a month. */
  async month(spanMs: number): Promise<BilledUsage> {
    const before = this.#totals();
    for (let passedMs = 0; passedMs < spanMs; passedMs += 1_000) {
      await this.pass(1_000);
      for (const object of this.#objects()) object.sleep(SLEEP_AFTER_MS);
    }
    const after = this.#totals();
    return billedUsage((item) => ((after[item] - before[item]) * MONTH_MS) / spanMs);
  }

  #relayIds() {
    return this.plane.state.tables.relay.rows().map(({ id }) => id);
  }

  #objects() {
    return [this.plane.master, ...this.#relayIds().map((id) => this.plane.relay(id))];
  }

  #totals(): BilledUsage {
    const { plane } = this;
    const objects = this.#objects();
    const frames = this.#relayIds().map((id) => plane.sockets(id).received);
    const events = sum(frames.map((received) => received.events));
    // Pings are counted too, although the platform may not bill those that it answers itself.
    const pings = sum(frames.map((received) => received.pings));
    const calls = sum(objects.map(({ billed }) => billed.requests)) - events;
    const alarms = sum(objects.map(({ billed }) => billed.alarmsSet));
    return {
      worker_requests: calls - this.callsBetweenObjects - alarms,
      object_requests: calls + (events + pings) / MESSAGES_PER_REQUEST,
      rows_written: plane.store.rowsWritten + plane.relayRowsWritten + alarms,
      awake_seconds: sum(objects.map(({ awakeMs }) => awakeMs)) / 1_000,
    };
  }
}

function sum(amounts: readonly number[]): number {
  return amounts.reduce((total, amount) => total + amount, 0);
}
