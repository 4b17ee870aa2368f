/** Role names: `*`, or a path such as "eng/web", whose ancestor is "eng". */

import { ROLE_BYTES } from "../protocol/limits.ts";
import { utf8Length } from "../protocol/wire/utf8.ts";

/** The role of unreserved resources, and of frameworks that name none. */
export const ANY_ROLE = "*";

/**
 * Returns the problem as a predicate ("must not begin with '/'"), or undefined for a valid name.
 * Source: semantics.md#roles; the length limit is ours.
 */
export function checkRole(role: string): string | undefined {
  if (role === ANY_ROLE) return undefined;
  if (role === "") return "must not be empty";
  if (utf8Length(role) > ROLE_BYTES) return `must not be longer than ${ROLE_BYTES} bytes`;
  if (role.startsWith("/")) return "must not begin with '/'";
  if (role.endsWith("/")) return "must not end with '/'";
  for (const component of role.split("/")) {
    const problem = checkComponent(component);
    if (problem !== undefined) return problem;
  }
  return undefined;
}

function checkComponent(component: string): string | undefined {
  if (component === "") return "must not contain '//'";
  if (component === "." || component === ".." || component === ANY_ROLE) {
    return `must not have '${component}' as a component`;
  }
  if (component.startsWith("-")) return "must not have a component that begins with '-'";
  if (/[\t\n\v\f\r \x7f]/.test(component))
    return "must not contain white space or the control character DEL (0x7F)";
  return undefined;
}

/** "a/b/c" → ["a/b", "a"], nearest first. */
export function ancestorsOf(role: string): readonly string[] {
  const ancestors: string[] = [];
  for (let end = role.lastIndexOf("/"); end > 0; end = role.lastIndexOf("/", end - 1)) {
    ancestors.push(role.slice(0, end));
  }
  return ancestors;
}

/** "a/b" is strictly below "a"; no role is strictly below itself. */
export function isStrictlyBelow(role: string, ancestor: string): boolean {
  return role.startsWith(`${ancestor}/`);
}

/** A role may use its own reservations and those of its ancestors. */
export function mayUse(role: string, reservedRole: string): boolean {
  return role === reservedRole || isStrictlyBelow(role, reservedRole);
}

/** The top-level ancestor, which is where quota is set. */
export function topRole(role: string): string {
  const slash = role.indexOf("/");
  return slash < 0 ? role : role.slice(0, slash);
}
