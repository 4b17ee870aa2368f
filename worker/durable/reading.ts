/** What a read sees of the master's host. */

import { isPolicyName } from "../core/allocator/policies/index.ts";
import { countExpiringTokens } from "../core/records/token.ts";
import type { Principal } from "../core/state/input.ts";
import { LIBMESOS_METRIC } from "../protocol/libmesos.ts";
import type { Runtime } from "../runtime/runtime.ts";
import { hasSeenLibmesos } from "./libmesos.ts";
import type { Life } from "./life.ts";
import type { Outbox } from "./outbox.ts";
import type { QueryContext } from "./records/query.ts";
import type { Slices } from "./slices.ts";
import type { MasterStore } from "./store/master-store.ts";

interface HostParts {
  readonly life: Life;
  readonly runtime: Runtime;
  readonly store: MasterStore;
  readonly outbox: Outbox;
  readonly slices: Slices;
}

/** The caller sees the address at which it reached the master. */
export function readingOf(
  { life, runtime, store, outbox, slices }: HostParts,
  read: Pick<QueryContext, "nowMs" | "loggingLevel"> & { readonly principal: Principal },
): QueryContext {
  const { address } = read.principal;
  const { state: live, counters, vitals, recorder } = life;
  const state = address === undefined ? live : { ...live, settings: { ...live.settings, address } };
  const { effects, turns } = outbox.waiting;
  const shell = () => ({
    ...vitals.metrics(read.nowMs),
    ...slices.metrics(),
    ...runtime.memory.metrics(runtime.nowMs()),
    "master/event_queue_dispatches": effects,
    "registrar/queued_operations": turns,
    "registrar/registry_size_bytes": store.sizeBytes,
    // What this cluster costs.
    "rimrock/store/rows_written": store.rowsWritten,
    "rimrock/tokens/expiring": countExpiringTokens(live, read.nowMs),
    "rimrock/policy/missing": Number(
      !isPolicyName(live.tables.cluster.get("cluster")?.policy ?? "drf"),
    ),
    [LIBMESOS_METRIC]: Number(hasSeenLibmesos(store.values, read.nowMs)),
    ...recorder.metrics(),
  });
  return { ...read, state, log: recorder.log, followers: recorder.followers, counters, shell };
}
