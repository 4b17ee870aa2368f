/** Constraints as definitions write them: `["rack", "GROUP_BY", "3"]`. */

import type * as written from "../../protocol/services/task-fields.ts";
import { checkConstraint } from "../../sdk/placement/constraints.ts";
import { CONSTRAINT_OPERATORS, type Constraint } from "../../sdk/placement/needs.ts";
import type { Problems } from "./refusal.ts";

/** Leaves out those with an unknown operator, which no accepted definition has. */
export function placementConstraints(constraints: readonly written.Constraint[]): Constraint[] {
  return constraints.flatMap(([field = "", name, value]) => {
    const operator = CONSTRAINT_OPERATORS.find((each) => each === name);
    return operator === undefined ? [] : [{ field, operator, value }];
  });
}

export function* constraintProblems(parts: written.Constraint): Problems {
  const mistake = mistakeIn(parts);
  if (mistake !== undefined) yield ["", mistake];
}

/** Marathon's sentences for an operator's wrong value. */
const WRONG_VALUES: { readonly [Operator in Constraint["operator"]]?: string } = {
  UNIQUE: "UNIQUE does not accept a value",
  GROUP_BY: "GROUP BY must define an integer value or else no value at all",
  MAX_PER: "MAX_PER requires an integer value",
};

function mistakeIn(parts: written.Constraint): string | undefined {
  if (parts.length < 2 || parts.length > 3) return "Each constraint must have either 2 or 3 fields";
  const [constraint] = placementConstraints([parts]);
  if (constraint === undefined) {
    return "operator must be one of the following UNIQUE, CLUSTER, GROUP_BY, LIKE, MAX_PER, UNLIKE or IS";
  }
  const { field, operator, value = "" } = constraint;
  if (field === "") return "illegal constraint specification";
  if (operator === "IS" && !/^[\w/.-]*$/.test(value)) {
    return "IS only supports Mesos text and float values";
  }
  const why = checkConstraint(constraint);
  if (why === undefined || /^-?\d+$/.test(value)) return why;
  if (!operator.endsWith("LIKE")) return WRONG_VALUES[operator] ?? why;
  return value === ""
    ? "LIKE and UNLIKE require a non-empty, regular expression value"
    : `is not a valid regular expression. ${why}`;
}
