/** The master's part of `GET /cost`: whom else the edge has to ask, and the frameworks' names. */

import { sees } from "../../api/permission.ts";
import type { Checked } from "../../api/request.ts";
import { stateSeenBy } from "../../core/operator/sight.ts";
import { frameworkRef } from "../../core/records/framework.ts";
import type { RelayId } from "../../protocol/ids.ts";
import { ok } from "../../std/result.ts";
import type { QueryContext } from "./query.ts";

export interface CostParties {
  readonly relays: readonly RelayId[];
  /** The names of those that the caller may see, as pairs: objects exchange only plain data. */
  readonly frameworks: readonly (readonly [id: string, name: string])[];
}

export function listCostParties({ state, principal }: QueryContext): Checked<CostParties> {
  const { tables } = stateSeenBy(state, principal, sees("VIEW_FRAMEWORK"));
  const frameworks = [...tables.completedFramework.rows(), ...tables.framework.rows()];
  return ok({
    relays: state.tables.relay.rows().map(({ id }) => id),
    frameworks: frameworks.map((row) => [row.id, frameworkRef(row).name]),
  });
}
