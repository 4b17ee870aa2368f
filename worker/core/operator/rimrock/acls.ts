/** The calls that show, replace and test the access lists. */

import { isAuthorized, isGranted, rulingsOn } from "../../../api/authorizer.ts";
import { type CallerKind, hasExpired, type Identity, parseGrant } from "../../../api/identity.ts";
import type { CallError } from "../../../api/master-errors.ts";
import { aclsJson, parseAcls } from "../../../api/rights/acl-json.ts";
import { type Acls, NO_ACLS, objectFields, UNNAMED_OBJECTS } from "../../../api/rights/acls.ts";
import type { Question } from "../../../api/rights/actions.ts";
import { rights } from "../../../api/rights/table.ts";
import type * as rimrock from "../../../protocol/rimrock/operator.ts";
import { nearest } from "../../../std/nearest.ts";
import { err, ok, type Result } from "../../../std/result.ts";
import { replaceAcls } from "../../access/acls.ts";
import { aclsOf } from "../../facts/isolation.ts";
import type { MasterState } from "../../state/state.ts";
import { carryOut, refuse, type Turn } from "../../state/turn.ts";
import type { RimrockReading } from "./reads.ts";

const KINDS: readonly CallerKind[] = [
  "admin",
  "operator",
  "mesos",
  "viewer",
  "framework",
  "agent",
  "join",
];
/** Longer than the name of any action. */
const ACTION_LENGTH = 80;

export function* getAcls({ tables }: MasterState): RimrockReading {
  yield;
  return ok({ acls: { json: aclsJson(tables.acl.get("acl") ?? NO_ACLS) } });
}

export function setAcls(turn: Turn, { set_acls: file }: rimrock.Call): void {
  const acls = aclsIn(file?.json ?? "");
  if (
    acls.ok &&
    !isAuthorized({ ...turn.principal, acls: acls.value }, { type: "MANAGE_ACCESS" })
  ) {
    refuse(turn, { code: "ACLS_LOCK_OUT" });
  } else carryOut(turn, acls, (valid) => replaceAcls(turn, valid));
}

function aclsIn(json: string): Result<Acls, CallError> {
  const parsed = parseAcls(json);
  return parsed.ok ? parsed : err({ code: "ACLS_INVALID", problem: parsed.error });
}

/** Asks the authorizer once for each kind of credential that the principal has. */
export function* explainAccess(
  state: MasterState,
  nowMs: number,
  { check_access: asked = { action: "" } }: rimrock.Call,
): RimrockReading {
  yield;
  const acls = asked.acls ? aclsIn(asked.acls.json) : ok(state.tables.acl.get("acl"));
  if (!acls.ok) return acls;
  const question = questionIn(asked);
  if (!question.ok) return err({ code: "ACCESS_QUESTION_INVALID", problem: question.error });
  const callers = callersIn(state, nowMs, asked);
  if (!callers.ok) return err({ code: "ACCESS_QUESTION_INVALID", problem: callers.error });
  const verdicts = callers.value.map((caller) => ({
    kind: caller.kind,
    roles: caller.roles,
    ...verdictOn(
      { ...caller, acls: aclsOf(state.tables, caller, acls.value) },
      question.value,
      acls.value,
    ),
  }));
  return ok({ access: { allowed: verdicts.some(({ allowed }) => allowed), verdicts } });
}

/** The action may be given by the name of its list. A task counts as the principal's own. */
function questionIn({
  action,
  object,
  principal,
}: rimrock.AccessQuestion): Result<Question, string> {
  // `Object.keys` is typed as returning plain strings.
  const types = Object.keys(rights) as Question["type"][];
  const namesOf = (type: Question["type"]): readonly string[] =>
    [type.toLowerCase(), rights[type].list ?? [], rights[type].asUser ?? []].flat();
  const name = action.slice(0, ACTION_LENGTH).toLowerCase().replaceAll("-", "_");
  const type = types.find((known) => namesOf(known).includes(name));
  if (type === undefined) {
    const meant = nearest(name, types.flatMap(namesOf)) ?? "run_tasks";
    return err(`There is no action or access list named '${name}'. Use a name such as ${meant}.`);
  }
  const { list } = rights[type];
  if (list === undefined || list in UNNAMED_OBJECTS || type === "UPDATE_POLICY")
    return ok({ type, asUser: object });
  const field = objectFields[list];
  if (object === undefined)
    return err(`To check ${name}, also specify the object of the action: one of the ${field}.`);
  if (field === "roles") return ok({ type, role: object });
  if (field === "paths") return ok({ type, path: object });
  return ok(field === "users" ? { type, user: object, owner: principal } : { type, owner: object });
}

/** A principal without a stored credential has no kind, so only the lists decide. */
function callersIn(
  { tables }: MasterState,
  nowMs: number,
  { principal: value, kind, roles }: rimrock.AccessQuestion,
): Result<readonly Identity[], string> {
  if (kind !== undefined || roles?.length) {
    const grant = parseGrant({ kind: kind ?? "framework", principal: value, roles }, KINDS);
    return grant.ok ? ok([{ ...grant.value, value }]) : grant;
  }
  const callers = new Map<string, Identity>();
  for (const row of tables.credential.values()) {
    if (row.principal !== value || hasExpired(row, nowMs)) continue;
    callers.set(JSON.stringify([row.kind, row.roles]), { value, kind: row.kind, roles: row.roles });
  }
  return ok(callers.size > 0 ? [...callers.values()] : [{ value }]);
}

/** `written`: the lists without the entries that shared directories add. */
function verdictOn(
  caller: Identity,
  question: Question,
  written: Acls | undefined,
): rimrock.AccessVerdict {
  if (!isGranted(caller, question)) {
    return {
      allowed: false,
      reason:
        "the credential does not have this permission, and access lists can only restrict " +
        "permissions",
    };
  }
  const rulings = rulingsOn(caller, question);
  const ruling = rulings.find(({ isAllowed }) => !isAllowed) ?? rulings[0];
  if (ruling === undefined) return { allowed: true, reason: "no access list applies" };
  const { list, entry, isAllowed: allowed } = ruling;
  if (entry >= (written?.lists[list]?.length ?? 0))
    return { allowed, reason: "with shared directories, tenants may run only as their own user" };
  const reason =
    entry < 0
      ? `no entry of ${list} matches, so it is ${allowed ? "allowed" : "denied"} by default ('permissive' is ${allowed})`
      : `${list}[${entry}] ${allowed ? "allows" : "denies"} it`;
  return { allowed, reason };
}
