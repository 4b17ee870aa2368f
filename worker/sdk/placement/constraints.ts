/**
 * Marathon's constraints. A site that fails one keeps failing it while instances are only added,
 * so a batch of offers needs to reject each agent once.
 */

import { hasValue, isValue } from "../../protocol/agents/attribute-text.ts";
import { compileExpression, expressionErrors } from "../../protocol/expression.ts";
import { unreachable } from "../../std/assert.ts";
import { describeError } from "../../std/error-table.ts";
import { Recent } from "../../std/recent.ts";
import { gpuAdmits } from "./gpus.ts";
import type { Constraint } from "./needs.ts";
import { fieldOf, type Site } from "./site.ts";
import type { Spread } from "./spread.ts";

/** Enough for a list of a hundred host names. */
const PROGRAM_SIZE = 2_000;
const expressions = new Recent<string, ReturnType<typeof compileExpression>>(64);

export interface Peers {
  /** The service's placed instances, without those that are about to be replaced. */
  readonly spread: Spread;
  /** Instances that are being replaced. Only UNIQUE and MAX_PER count them. */
  readonly replaced?: Spread | undefined;
  /** The desired number of instances. */
  readonly instances: number;
}

/** Validates a constraint. Returns an error message, or undefined if it is valid. */
export function checkConstraint({ field, operator, value }: Constraint): string | undefined {
  if (field === "") return "A constraint needs a field, such as hostname or an agent attribute";
  const isCount = /^\d+$/.test(value ?? "") && Number(value) > 0;
  switch (operator) {
    case "UNIQUE":
      return value ? "UNIQUE takes no value" : undefined;
    case "CLUSTER":
      return undefined;
    case "GROUP_BY":
      return !value || isCount ? undefined : "GROUP_BY takes a positive integer, or no value";
    case "MAX_PER":
      return isCount ? undefined : "MAX_PER needs a positive integer";
    case "IS":
    case "HAS":
    case "GPU_MODEL":
    case "GPU_MEMORY":
      return value === undefined ? `${operator} needs a value` : undefined;
    case "LIKE":
    case "UNLIKE": {
      if (value === undefined) return `${operator} needs a regular expression`;
      const compiled = expressionOf(value);
      if (compiled.ok) return undefined;
      return `The regular expression ${describeError(expressionErrors, compiled.error)}`;
    }
    default:
      return unreachable(operator);
  }
}

/** Whether one more instance may go to the site. */
export function meets(site: Site, constraint: Constraint, peers: Peers): boolean {
  const { field, operator, value } = constraint;
  const { spread, replaced } = peers;
  const text = fieldOf(site, field);
  if (!admits(constraint, text)) return false;
  if (operator === "UNIQUE" || operator === "MAX_PER") {
    const here = spread.beside(site, field) + (replaced?.beside(site, field) ?? 0);
    return here < (operator === "UNIQUE" ? 1 : Number(value));
  }
  if (operator === "GROUP_BY" && value) return hasRoomInGroup(site, constraint, peers);
  if (operator !== "CLUSTER" || value) return true;
  const [first = text] = spread.counts(field).keys();
  return text === first;
}

/** The part of a constraint that does not depend on other instances. */
export function admits(
  { field, operator, value = "", byMember }: Constraint,
  text: string | undefined,
): boolean {
  if (text === undefined) return operator === "UNLIKE" && !byMember;
  if (byMember && text.startsWith("[")) return false;
  switch (operator) {
    case "IS":
      return isValue(text, value);
    case "HAS":
      return hasValue(text, value);
    case "GPU_MODEL":
    case "GPU_MEMORY":
      return gpuAdmits({ field, operator, value }, text);
    case "CLUSTER":
      return value === "" || text === value;
    case "LIKE":
    case "UNLIKE": {
      const compiled = expressionOf(value);
      const members = byMember && text.startsWith("{") ? text.slice(1, -1).split(",") : [text];
      return compiled.ok && members.some((each) => compiled.value(each)) === (operator === "LIKE");
    }
    case "UNIQUE":
    case "GROUP_BY":
    case "MAX_PER":
      return true;
    default:
      return unreachable(operator);
  }
}

/** Each group holds an equal share, and the remainder goes to different groups. */
function hasRoomInGroup(site: Site, { field, value }: Constraint, peers: Peers): boolean {
  const { spread, instances } = peers;
  const groups = Number(value);
  const here = spread.beside(site, field);
  if (here === 0) return spread.counts(field).size < groups;
  const share = Math.floor(instances / groups);
  return here < share || (here === share && spread.valuesAbove(field, share) < instances % groups);
}

function expressionOf(text: string) {
  return expressions.of(text, () => compileExpression(text, PROGRAM_SIZE));
}
