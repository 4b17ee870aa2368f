/** The agents that a framework is not offered for now, because it declined them. */
import type { ListedFramework } from "../../protocol/records/lists.ts";
import { formatCount } from "../../std/readable.ts";

/** Each role declines on its own, often the same agents, so the counts cannot be added up. */
export function declinedText(filters: ListedFramework["filters"]): string {
  const roles = Object.entries(filters);
  const parts = roles
    .filter(([, count]) => count > 0)
    .map(
      ([role, count]) => formatCount(count, "agent") + (roles.length > 1 ? ` in role ${role}` : ""),
    );
  return parts.join(", ") || "none";
}
