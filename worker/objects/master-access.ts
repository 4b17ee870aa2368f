/** Connects a built-in framework to its master, whose code it must not import. */

import { may } from "../api/permission.ts";
import { masterApiOf } from "../http/framework-api.ts";
import type { MasterAccess } from "../ports/built-in.ts";
import type { Cluster } from "../ports/ports.ts";

export function masterAccessOf(cluster: Cluster): MasterAccess {
  // Building the routes takes time, and most objects wake only for an exchange.
  let api: MasterAccess["request"] | undefined;
  return {
    request: (request, caller) => {
      api ??= masterApiOf(cluster);
      return api(request, caller);
    },
    readmit: async (caller) => {
      const admitted = await cluster.master.admit(caller, "FOLLOW_EVENTS", may("READ_ENDPOINTS"));
      return admitted.ok ? admitted.value : undefined;
    },
  };
}
