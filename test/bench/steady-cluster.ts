/**
 * What the platform bills for an open cluster in a steady state, time awake included. The
 * production hosts and agents run on virtual time, and objects sleep after ten idle seconds.
 */

import type { LinkMode } from "../../agent/host/link/socket-transport.ts";
import { ControlPlane } from "../../agent/testing/hosts/control-plane.ts";
import { rpc } from "../../agent/testing/hosts/network.ts";
import type { MasterSettings } from "../../worker/core/state/settings.ts";
import { STORE_BOUNDS } from "../../worker/durable/store/bounds.ts";
import {
  type BilledUsage,
  billedUsage,
  MONTH_MS,
} from "../../worker/protocol/cloudflare/billing.ts";
import type * as mesos from "../../worker/protocol/v1/mesos.ts";
import { checkedStore } from "../control-plane/checked-store.ts";
import { clusterLink } from "../simulator/agent-link.ts";
import { AgentNode } from "../simulator/agent-node.ts";
import { faultKinds, optionsOf } from "../simulator/options.ts";
import { World } from "../simulator/world.ts";
import { objectTotals } from "./cost.ts";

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

  #objects() {
    const { plane } = this;
    return [plane.master, ...plane.state.tables.relay.rows().map(({ id }) => plane.relay(id))];
  }

  #totals(): BilledUsage {
    const counted = objectTotals(this.plane, this.#objects());
    return {
      worker_requests: counted.rpcs - this.callsBetweenObjects,
      object_requests: counted.objectRequests,
      rows_written: counted.rowsWritten,
      awake_seconds: counted.awakeMs / 1_000,
    };
  }
}
