/** Hides roles and their reservations. Without a sight, everything is seen. */
import { ANY_ROLE } from "../../resources/roles.ts";
import type { Sight } from "./actions.ts";

interface Reserved {
  readonly role?: string;
  readonly reservations?: readonly { readonly role?: string }[] | undefined;
}

export function isRoleSeen(sees: Sight | undefined, role: string): boolean {
  return sees?.({ type: "VIEW_ROLE", role }) ?? true;
}

/** The innermost reservation decides: its role's name reveals those above it anyway. */
export function resourcesSeen<R extends Reserved>(
  sees: Sight | undefined,
  resources: readonly R[],
): readonly R[] {
  return resources.filter((resource) => {
    const role = resource.reservations?.at(-1)?.role ?? resource.role ?? ANY_ROLE;
    return role === ANY_ROLE || isRoleSeen(sees, role);
  });
}
