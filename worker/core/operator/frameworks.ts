/** Frameworks as operators see them, and TEARDOWN. */

import { builtInOfPrincipal } from "../../api/built-ins.ts";
import type * as master from "../../protocol/v1/master.ts";
import type * as mesos from "../../protocol/v1/mesos.ts";
import { type LongMessage, longMessage } from "../../protocol/wire/long-message.ts";
import { renderResources } from "../../resources/render.ts";
import { defined } from "../../std/assert.ts";
import { frameworkInfo, offerConstraintsOf } from "../facts/framework.ts";
import { removeFramework } from "../framework/remove.ts";
import { offerMessage } from "../offer/offer-message.ts";
import type { AnyFramework, CompletedFrameworkRow, FrameworkRow, OfferRow } from "../state/rows.ts";
import { authorized, carryOut, nanoseconds, refuse, type Turn } from "../state/turn.ts";
import { type Groups, groupsOf, NO_HOLDINGS, renderAllocated, type Snapshot } from "./snapshot.ts";

/** Recovered frameworks are listed in `frameworks`; the deprecated list is omitted. */
export function getFrameworks(
  snapshot: Snapshot,
): LongMessage<"mesos.v1.master.Response.GetFrameworks"> {
  return longMessage("mesos.v1.master.Response.GetFrameworks", (of) => [
    of.list("frameworks", function* () {
      const groups = yield* groupsOf(snapshot);
      for (const row of snapshot.frameworks) yield frameworkMessage(groups, row);
    }),
    of.list("completed_frameworks", () => snapshot.completedFrameworks.map(completedMessage)),
  ]);
}

export function frameworkFlags(
  row: AnyFramework,
): Pick<master.ResponseGetFrameworksFramework, "active" | "connected" | "recovered"> {
  const state = "connection" in row ? row.connection.state : "COMPLETED";
  const connected = state === "CONNECTED";
  return { active: connected, connected, recovered: state === "RECOVERED" };
}

export function frameworkBasics(row: AnyFramework): master.ResponseGetFrameworksFramework {
  return {
    framework_info: frameworkInfo(row),
    ...frameworkFlags(row),
    registered_time: nanoseconds(row.registeredMs),
    reregistered_time: nanoseconds(row.reregisteredMs),
  };
}

function frameworkMessage(
  groups: Groups,
  row: FrameworkRow,
): master.ResponseGetFrameworksFramework {
  const { offers, used, offered } = groups.ofFramework.get(row.id) ?? NO_HOLDINGS;
  return {
    ...frameworkBasics(row),
    offers: offers.map((offer) => offerOf(groups, row, offer)),
    allocated_resources: renderAllocated(used),
    offered_resources: renderAllocated(offered),
    offer_constraints: offerConstraintsOf(row),
  };
}

function completedMessage(row: CompletedFrameworkRow): master.ResponseGetFrameworksFramework {
  return {
    ...frameworkBasics(row),
    unregistered_time: nanoseconds(row.unregisteredMs),
    offer_constraints: {},
  };
}

/** Always uses the refined reservation format, whichever one the framework gets. */
function offerOf(groups: Groups, framework: FrameworkRow, offer: OfferRow): mesos.Offer {
  const agent = defined(groups.agents.get(offer.agentId), `offer ${offer.id} has its agent`);
  const { role } = offer;
  const options = { allocationRole: role, refinedReservations: true };
  return {
    ...offerMessage(offer, framework, agent),
    resources: renderResources(offer.resources, options),
    allocation_info: { role },
  };
}

export function teardown(turn: Turn, call: master.Call): void {
  const frameworkId = call.teardown?.framework_id.value ?? "";
  const framework = turn.state.tables.framework.get(frameworkId);
  if (framework === undefined) {
    refuse(turn, { code: "FRAMEWORK_NOT_FOUND", frameworkId });
    return;
  }
  const action = { type: "TEARDOWN_FRAMEWORK", owner: framework.principal } as const;
  const allowed = authorized(turn, action, framework);
  const name = builtInOfPrincipal(framework.principal);
  // A disconnected one may be left over from an import, and nothing else would end its tasks.
  if (allowed.ok && name !== undefined && framework.connection.state === "CONNECTED")
    refuse(turn, { code: "FRAMEWORK_BUILT_IN", frameworkId, name });
  else carryOut(turn, allowed, (row) => removeFramework(turn, row));
}
