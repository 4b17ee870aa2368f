/**
 * Offer constraints: per role, the agents that a framework wants offers from. A set is valid or
 * invalid as a whole. Compiled sets and their verdicts are bounded caches.
 *
 * Mesos' rules: An agent passes a role's offer constraints if it meets every constraint of at least
 * one group. A constraint tests the first attribute of a name, or the host name, region or zone. An
 * attribute that is not text passes all text predicates; a missing one passes only the negated
 * ones. Expressions are RE2, must match the whole text, and are limited to 4,096 bytes and a
 * program size of 100. With `rimrock_minimum`, the attribute must also be at least that number.
 */

import { TOTALS } from "../../api/totals.ts";
import {
  compileExpression,
  type Expression,
  type ExpressionError,
  expressionErrors,
} from "../../protocol/expression.ts";
import type * as scheduler from "../../protocol/v1/scheduler.ts";
import { assert } from "../../std/assert.ts";
import { describeError, type ErrorOf } from "../../std/error-table.ts";
import { err, ok, type Result } from "../../std/result.ts";
import type { AgentRow, FrameworkRow } from "../state/rows.ts";
import { decodeStored } from "../state/stored.ts";
import { agentAttributes, agentDomain } from "./agent.ts";
import { offerConstraintsOf } from "./framework.ts";

export interface ConstraintSet {
  /** By role; a role without an entry accepts every agent. */
  readonly groups: ReadonlyMap<string, readonly ConstraintGroup[]>;
  /** By agent, then by role. A changed agent has a new row, which invalidates its entry. */
  readonly verdicts: WeakMap<AgentRow, Map<string, boolean>>;
}

/** Matches if all of its constraints do. */
type ConstraintGroup = readonly Constraint[];
type Constraint = (agent: AgentRow) => boolean;

type AttributeValue =
  | { readonly kind: "ABSENT" }
  | { readonly kind: "TEXT"; readonly text: string }
  /** A scalar, ranges or a set, which passes every text comparison. */
  | { readonly kind: "NOT_TEXT"; readonly scalar: number | undefined };

const ABSENT: AttributeValue = { kind: "ABSENT" };

/** Stops at the first fault. */
export function compileConstraints(
  message: scheduler.OfferConstraints,
): Result<ConstraintSet, ConstraintsError> {
  const expressions = new Map<string, Expression>();
  const groups = new Map<string, readonly ConstraintGroup[]>();
  for (const [role, constraints] of Object.entries(message.role_constraints ?? {})) {
    const compiled = compileGroups(constraints.groups ?? [], expressions);
    if (!compiled.ok) return err({ role, ...compiled.error });
    groups.set(role, compiled.value);
  }
  return ok({ groups, verdicts: new WeakMap() });
}

/** Whether the framework wants offers of this agent for the role: one of its groups holds. */
export function admits(constraints: ConstraintSet, role: string, agent: AgentRow): boolean {
  const groups = constraints.groups.get(role);
  if (groups === undefined) return true;
  const known = constraints.verdicts.get(agent) ?? new Map<string, boolean>();
  const verdict =
    known.get(role) ?? groups.some((group) => group.every((constraint) => constraint(agent)));
  constraints.verdicts.set(agent, known.set(role, verdict));
  return verdict;
}

/** For an excluded agent, the first failing constraint of each group: "rack = r1 or gpu exists". */
export function failingText(framework: FrameworkRow, role: string, agent: AgentRow): string {
  const written = offerConstraintsOf(framework).role_constraints?.[role]?.groups ?? [];
  const texts = constraintsOf(framework)
    ?.groups.get(role)
    ?.map((group, at) => {
      const failing =
        written[at]?.attribute_constraints?.[group.findIndex((holds) => !holds(agent))];
      return failing === undefined ? "" : constraintText(failing);
    });
  return [...new Set(texts)].join(" or ");
}

function constraintText(constraint: scheduler.AttributeConstraint): string {
  const { selector, predicate, rimrock_minimum: minimum } = constraint;
  const of = selector.attribute_name ?? selector.pseudoattribute_type ?? "?";
  const { exists, not_exists, text_equals, text_not_equals } = predicate;
  if (minimum !== undefined) return `${of} >= ${minimum}`;
  if (exists !== undefined) return `${of} exists`;
  if (not_exists !== undefined) return `${of} does not exist`;
  if (text_equals !== undefined) return `${of} = ${text_equals.value}`;
  if (text_not_equals !== undefined) return `${of} != ${text_not_equals.value}`;
  const { text_matches, text_not_matches } = predicate;
  if (text_matches !== undefined) return `${of} matches ${text_matches.regex}`;
  return `${of} does not match ${text_not_matches?.regex ?? ""}`;
}

/** An LRU cache of compiled sets by text, large enough for all sets in use. */
const kept = new Map<string, ConstraintSet>();
let keptLength = 0;

/** Validates and caches a set; `text` is its JSON. */
export function checkConstraints(
  message: scheduler.OfferConstraints,
  text: string,
): ConstraintsError | undefined {
  if (kept.has(text)) return undefined;
  const compiled = compileConstraints(message);
  if (!compiled.ok) return compiled.error;
  keep(text, compiled.value);
  return undefined;
}

const ofRow = new WeakMap<FrameworkRow, ConstraintSet>();

/** The framework's set, if any. Cached by row, because texts may be long. */
export function constraintsOf(framework: FrameworkRow): ConstraintSet | undefined {
  const { offerConstraints: text } = framework;
  if (text === undefined) return undefined;
  let set = ofRow.get(framework);
  if (set === undefined) {
    set = storedConstraints(text);
    ofRow.set(framework, set);
  }
  return set;
}

/** Compiles a stored set, which was validated on arrival. */
export function storedConstraints(text: string): ConstraintSet {
  const known = kept.get(text);
  if (known !== undefined) {
    keep(text, known);
    return known;
  }
  const compiled = compileConstraints(decodeStored("mesos.v1.scheduler.OfferConstraints", text));
  assert(compiled.ok, "stored offer constraints are valid");
  keep(text, compiled.value);
  return compiled.value;
}

/** Marks the set as most recently used. */
function keep(text: string, set: ConstraintSet): void {
  if (!kept.delete(text)) keptLength += text.length;
  kept.set(text, set);
  for (const oldest of kept.keys()) {
    if (keptLength <= TOTALS.offerConstraints.total || oldest === text) break;
    kept.delete(oldest);
    keptLength -= oldest.length;
  }
}

function compileGroups(
  messages: readonly scheduler.OfferConstraintsRoleConstraintsGroup[],
  expressions: Map<string, Expression>,
): Result<readonly ConstraintGroup[], ConstraintFault> {
  if (messages.length === 0) return err({ code: "GROUPS_EMPTY" });
  const groups: ConstraintGroup[] = [];
  for (const { attribute_constraints: constraints = [] } of messages) {
    if (constraints.length === 0) return err({ code: "GROUP_EMPTY" });
    const group: Constraint[] = [];
    for (const { selector, predicate, rimrock_minimum: minimum } of constraints) {
      const select = compileSelector(selector);
      if (!select.ok) return select;
      const test = compilePredicate(predicate, expressions);
      if (!test.ok) return test;
      group.push((agent) => {
        const value = select.value(agent);
        return test.value(value) && (minimum === undefined || numberOf(value) >= minimum);
      });
    }
    groups.push(group);
  }
  return ok(groups);
}

function compileSelector(
  selector: scheduler.AttributeConstraintSelector,
): Result<(agent: AgentRow) => AttributeValue, ConstraintFault> {
  const { attribute_name: name, pseudoattribute_type: type } = selector;
  if ((name === undefined) === (type === undefined)) return err({ code: "SELECTOR_NOT_ONE" });
  if (name !== undefined) return ok((agent) => attributeValue(agent, name));
  switch (type) {
    case "HOSTNAME":
      return ok((agent) => textValue(agent.hostname));
    case "REGION":
      return ok((agent) => textValue(agentDomain(agent)?.fault_domain?.region.name));
    case "ZONE":
      return ok((agent) => textValue(agentDomain(agent)?.fault_domain?.zone.name));
    default:
      return err({ code: "PSEUDOATTRIBUTE_UNKNOWN" });
  }
}

/** The first attribute with that name counts. */
function attributeValue(agent: AgentRow, name: string): AttributeValue {
  const attribute = agentAttributes(agent)?.find((candidate) => candidate.name === name);
  if (attribute === undefined) return ABSENT;
  if (attribute.type === "TEXT") return textValue(attribute.text?.value ?? "");
  return { kind: "NOT_TEXT", scalar: attribute.scalar?.value };
}

/** NaN if it is not a number. */
function numberOf(value: AttributeValue): number {
  if (value.kind === "ABSENT") return Number.NaN;
  return Number(value.kind === "TEXT" ? value.text : value.scalar);
}

function textValue(text: string | undefined): AttributeValue {
  return text === undefined ? ABSENT : { kind: "TEXT", text };
}

function compilePredicate(
  predicate: scheduler.AttributeConstraintPredicate,
  expressions: Map<string, Expression>,
): Result<(value: AttributeValue) => boolean, ConstraintFault> {
  const named = Object.values(predicate).filter((part) => part !== undefined);
  if (named.length !== 1) return err({ code: "PREDICATE_NOT_ONE" });
  const { exists, not_exists, text_equals, text_not_equals } = predicate;
  if (exists) return ok(({ kind }) => kind !== "ABSENT");
  if (not_exists) return ok(({ kind }) => kind === "ABSENT");
  if (text_equals) return ok(textIs((text) => text === text_equals.value));
  if (text_not_equals) return ok(textIsNot((text) => text === text_not_equals.value));
  const { text_matches, text_not_matches } = predicate;
  const regex = text_matches?.regex ?? text_not_matches?.regex ?? "";
  const expression = shared(expressions, regex);
  if (!expression.ok) return err({ code: "EXPRESSION_INVALID", regex, why: expression.error });
  return ok(text_matches ? textIs(expression.value) : textIsNot(expression.value));
}

function textIs(test: (text: string) => boolean): (value: AttributeValue) => boolean {
  return (value) => (value.kind === "TEXT" ? test(value.text) : value.kind === "NOT_TEXT");
}

/** Also true if the value is absent or not a text. */
function textIsNot(test: (text: string) => boolean): (value: AttributeValue) => boolean {
  return (value) => value.kind !== "TEXT" || !test(value.text);
}

/** Compiles each text of a set once. */
function shared(
  expressions: Map<string, Expression>,
  regex: string,
): Result<Expression, ExpressionError> {
  const known = expressions.get(regex);
  if (known !== undefined) return ok(known);
  const compiled = compileExpression(regex);
  if (compiled.ok) expressions.set(regex, compiled.value);
  return compiled;
}

export type ConstraintsError = { readonly role: string } & ConstraintFault;

type ConstraintFault = ErrorOf<typeof constraintFaults>;

/** Characters of an expression quoted in an error. */
const QUOTED = 64;

export function describeConstraintsError(error: ConstraintsError): string {
  const fault = describeError(constraintFaults, error);
  return `The offer_constraints of role '${error.role}' are not valid: ${fault}`;
}

const constraintFaults = {
  GROUPS_EMPTY: "the list of groups is empty; add a group, or omit the role to accept every agent",
  GROUP_EMPTY: "a group has no attribute_constraints; remove the group",
  SELECTOR_NOT_ONE: "a selector must have either attribute_name or pseudoattribute_type",
  PSEUDOATTRIBUTE_UNKNOWN: "pseudoattribute_type must be HOSTNAME, REGION or ZONE",
  PREDICATE_NOT_ONE: "an 'AttributeConstraint' must have exactly one supported predicate",
  EXPRESSION_INVALID: (e: { regex: string; why: ExpressionError }) =>
    `the expression '${e.regex.slice(0, QUOTED)}' ${describeError(expressionErrors, e.why)}`,
};
