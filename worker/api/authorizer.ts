/**
 * Decides what a caller may do and see, on the master and on agents.
 *
 * 1. The caller's kind grants rights (`rights/table.ts`); access lists only take some away.
 * 2. Access lists never limit the administrator, who can therefore always repair them.
 * 3. A caller with a proof but no kind has no rights.
 */

import { ANY_ROLE } from "../resources/roles.ts";
import type { Identity } from "./identity.ts";
import {
  type AclRequest,
  type Acls,
  AUTHORIZABLE_PATHS,
  aclsFor,
  coversRole,
  type ListName,
  objectFields,
  type Ruling,
  rulingOf,
} from "./rights/acls.ts";
import type { Action, Question, Sight } from "./rights/actions.ts";
import { FRAMEWORK_PATHS, RECORD_LISTS, rights, VIEW_LISTS } from "./rights/table.ts";

export function isAuthorized(identity: Identity, action: Action): boolean {
  return isAllowed(identity, action);
}

/** Whether the caller's kind may make a call that takes this action on some object. */
export function mayAttempt(identity: Identity, type: Action["type"]): boolean {
  return holds(identity, type) && !(identity.kind === "framework" && rights[type].needsOffer);
}

export function mayUseRole(caller: Identity, role: string): boolean {
  return isAuthorized(caller, { type: "REGISTER_FRAMEWORK", roles: [role] });
}

/** The role of a definition that names none: `*`, unless the caller is held to other roles. */
export function defaultRoleOf(caller: Identity): string {
  const roles = [ANY_ROLE, ...(caller.roles ?? [])].filter((role) => !role.endsWith("/%"));
  return roles.find((role) => mayUseRole(caller, role)) ?? ANY_ROLE;
}

/** An event stream asks in every turn. */
const sights = new WeakMap<Identity, Sight | undefined>();

/** Undefined if the caller sees everything, so that reads can skip filtering. */
export function sightOf(identity: Identity): Sight | undefined {
  if (!sights.has(identity)) {
    const limited = limitedBy(identity, VIEW_LISTS);
    sights.set(identity, limited && ((view) => isAllowed(limited, view)));
  }
  return sights.get(identity);
}

/** The caller with its own entries of these lists. Undefined if objects make no difference. */
export function limitedBy(identity: Identity, lists: readonly ListName[]): Identity | undefined {
  const { value, kind } = identity;
  const all = bindingAcls(identity);
  const acls = all && aclsFor(all, value, lists);
  const isLimited =
    kind === "framework" ||
    !holds(identity, "READ_CLUSTER") ||
    (acls !== undefined && lists.some((list) => !rulingOf(acls, value, { list }).isAllowed));
  return isLimited ? { ...identity, acls } : undefined;
}

function isAllowed(identity: Identity, question: Question): boolean {
  return (
    isGranted(identity, question) &&
    rulingsOn(identity, question).every((ruling) => ruling.isAllowed)
  );
}

/** What the caller may do without access lists. */
export function isGranted(identity: Identity, question: Question): boolean {
  const { type, role, owner, path } = question;
  if (!holds(identity, type)) return false;
  if (identity.kind !== "framework") return true;
  if (path !== undefined) return FRAMEWORK_PATHS.includes(path);
  if (!rolesIn(question).every((named) => coversRole(identity.roles ?? [], named))) return false;
  if (!rights[type].isOwned) return true;
  // A reservation or a volume without a principal belongs to its role.
  return owner === undefined ? role !== undefined : owner === identity.value;
}

/** What the access lists say. All rulings must allow the action. */
export function rulingsOn(identity: Identity, question: Question): readonly Ruling[] {
  const acls = bindingAcls(identity);
  if (acls === undefined) return [];
  const requests = [...objectRequests(acls, question), ...launchRequests(acls, question)];
  return requests.map((request) => rulingOf(acls, identity.value, request));
}

function holds({ kind, proof }: Identity, type: Question["type"]): boolean {
  if (kind === undefined && proof !== undefined) return false;
  return rights[type].holders.includes(kind ?? "anonymous");
}

function bindingAcls({ kind, acls }: Identity): Acls | undefined {
  return kind === "admin" ? undefined : acls;
}

function rolesIn({ role, roles = [] }: Question): readonly string[] {
  return role === undefined ? roles : [role];
}

function objectRequests(acls: Acls, question: Question): readonly AclRequest[] {
  const { type, path, user, owner = "" } = question;
  if (type === "READ_AUDIT" || type === "READ_REGISTRY")
    return RECORD_LISTS.map((list) => ({ list }));
  const { list, isOptional } = rights[type];
  if (list === undefined || (isOptional && acls.lists[list] === undefined)) return [];
  if (path !== undefined) return AUTHORIZABLE_PATHS.includes(path) ? [{ list, object: path }] : [];
  const field = objectFields[list];
  if (field !== "roles") return [{ list, object: field === "users" ? user : owner }];
  const roles = rolesIn(question);
  if (roles.length > 0) return roles.map((object) => ({ list, object }));
  // As in Mesos, `permissive` admits a framework without roles. The policy concerns every role.
  return question.roles !== undefined && acls.permissive ? [] : [{ list }];
}

/**
 * The file of a Mesos master says nothing about containers, because only agents launch them there.
 * So `run_tasks` limits their users unless the file has the proper list.
 */
function launchRequests(acls: Acls, { type, user, asUser }: Question): readonly AclRequest[] {
  const list = rights[type].asUser;
  if (list === undefined) return [];
  const own = { list, object: asUser || user };
  return acls.lists[list] === undefined ? [own, { ...own, list: "run_tasks" }] : [own];
}
