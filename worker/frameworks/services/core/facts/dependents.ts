/** What the other services of a group expect of a service. */

import type { Dependency } from "../../../../protocol/services/policies.ts";
import { instancesOf } from "../../../../protocol/services/run-spec.ts";
import { parentOf } from "../../model/ids.ts";
import { conditionsOf } from "../../model/lifecycle.ts";
import type { State } from "../state.ts";

/** Whether a service of the same group requires that condition of this one. */
export function isRequiredTo(
  { services, index }: State,
  id: string,
  wanted: Dependency["condition"],
): boolean {
  return [...index.servicesOfGroup.get(parentOf(id))].some((other) => {
    const spec = services.get(other)?.spec;
    const found = spec?.rimrock.dependsOn && instancesOf(spec) > 0 && conditionsOf(spec).get(id);
    return found && found.condition === wanted && found.required !== false;
  });
}
