/** The page of the work that a claim is for. */
import { isBuiltIn } from "../../protocol/access/built-in-principal.ts";
import type { ClaimRecord } from "../../protocol/records/claims.ts";
import { frameworkLink, jobLink, runLink, serviceLink } from "./links.ts";

/** Any other framework may name its claims as it likes. */
export function workLink({ name, framework }: Pick<ClaimRecord, "name" | "framework">): string {
  const [, kind, id = ""] = (isBuiltIn(framework) && /^(\w+) (.+)$/.exec(name)) || [];
  if (kind === "service") return serviceLink(id);
  if (kind === "job") return jobLink(id);
  return kind === "run" ? runLink(id) : frameworkLink(framework.id);
}
