/**
 * The quota ledger: what each top-level role with a quota consumes, and how much more a role may be
 * offered (allocator/rules.ts). Amounts are thousandths, and kinds are numbers from `Kinds`.
 *
 * Preemptible roles may use the headroom of a lent guarantee. For the other roles, what those hold
 * counts towards that headroom, since the lender can take it back. Else borrowers would starve
 * them.
 */
import { reservedRole } from "../../resources/algebra.ts";
import { isIndivisible } from "../../resources/compare.ts";
import { isMetered, meteredIn } from "../../resources/quantities.ts";
import type { Quantities, Resource, Resources } from "../../resources/resource.ts";
import { topRole } from "../../resources/roles.ts";
import { noticeOf } from "../facts/role.ts";
import type { AgentRow, RoleRow } from "../state/rows.ts";
import type { AgentTable } from "./agent-table.ts";
import { COLUMNS_MAX, CPUS, type Kinds, MEM } from "./arrays.ts";
import { minimumBits } from "./minimum.ts";

/** The first stage serves unmet guarantees, the second gives away the rest. */
export type QuotaStage = "GUARANTEED" | "REST";

/**
 * Per stage, one bit for each kind for which a role may get an offer: first the kinds with an unmet
 * guarantee, then the `minimumBits` of what its limits leave. Kinds without a column share a bit.
 */
export type QuotaBits = Readonly<Record<QuotaStage, number>>;

/** The two parts of a limit that are not consumed, and yet not for all of the role's work. */
export type Withheld = "withheld" | "setAside";

const UNLIMITED = Number.POSITIVE_INFINITY;
const NO_QUOTA: QuotaBits = { GUARANTEED: 0, REST: minimumBits(UNLIMITED, UNLIMITED) };

interface Account {
  readonly guarantees: readonly (readonly [kind: number, thousandths: number])[];
  readonly limits: ReadonlyMap<number, number>;
  /** Reservations, tasks, executors and outstanding offers. */
  readonly consumed: number[];
  /** Kept for the successors of lost tasks (`kept-quota.ts`), and so not for other work. */
  readonly withheld: number[];
  /** The part of that which the claim being served may use. */
  readonly credit: number[];
  /** Set aside for claims that wait for room (`claim/set-aside.ts`), after what is withheld. */
  readonly setAside: number[];
  readonly lends: boolean;
  bits: QuotaBits;
}

export class QuotaLedger {
  readonly kinds: Kinds;
  readonly #agents: AgentTable;
  readonly #accounts = new Map<string, Account>();
  /** The sum of all unmet guarantees, by kind. */
  readonly #headroom: number[] = [];
  /** The part of the headroom that is lent. */
  readonly #lent: number[] = [];
  /** The roles with a notice; empty unless a role lends. */
  readonly #borrowers = new Map<string, RoleRow>();
  /** What preemptible roles hold, by top-level role and kind. */
  readonly #preemptible = new Map<string, number[]>();
  /** The sum of that, as far as it lies above the holders' own guarantees. */
  readonly #reclaimable: number[] = [];
  #rolesLacking = 0;
  #mayBeOverLimit = true;
  onBitsChanged: (top: string) => void = () => undefined;

  constructor(roles: Iterable<RoleRow>, agents: AgentTable) {
    const { kinds } = agents;
    this.kinds = kinds;
    this.#agents = agents;
    const numbered = (quantities: Quantities) =>
      Object.entries(quantities).map(([kind, amount]) => [kinds.numberOf(kind), amount] as const);
    const rows = [...roles];
    if (rows.some(({ lends }) => lends))
      for (const row of rows) if (row.noticeMs !== undefined) this.#borrowers.set(row.name, row);
    for (const { name, quota, lends = false } of rows) {
      if (quota === undefined) continue;
      const guarantees = numbered(quota.guarantees);
      const limits = new Map(numbered(quota.limits));
      const account = {
        guarantees,
        limits,
        consumed: [],
        withheld: [],
        credit: [],
        setAside: [],
        lends,
        bits: NO_QUOTA,
      };
      this.#accounts.set(name, account);
      for (const [kind, amount] of guarantees) this.#addHeadroom(account, kind, amount);
      this.#updateBits(name, account);
    }
  }

  /** Reservations on a connected agent count as consumed, used or not. */
  countReserved({ connection, total }: AgentRow, sign: 1 | -1): void {
    if (connection.state !== "CONNECTED") return;
    for (const resource of total) {
      const role = reservedRole(resource);
      if (role !== undefined) this.#count(topRole(role), resource, sign);
    }
  }

  countHeld(role: string, resources: Resources, sign: 1 | -1): void {
    const top = topRole(role);
    for (const resource of resources) if (isMetered(resource)) this.#count(top, resource, sign);
    if (!this.#borrows(role)) return;
    const held = this.#preemptible.get(top) ?? [];
    this.#preemptible.set(top, held);
    for (const [name, thousandths] of Object.entries(meteredIn(resources))) {
      const kind = this.kinds.numberOf(name);
      this.#countReclaimable(top, kind, -1);
      held[kind] = (held[kind] ?? 0) + sign * thousandths;
      this.#countReclaimable(top, kind, 1);
    }
  }

  consume(top: string, kind: number, thousandths: number): void {
    const account = this.#accounts.get(top);
    if (account === undefined || thousandths === 0) return;
    const before = unmetOf(account, kind);
    this.#countReclaimable(top, kind, -1);
    account.consumed[kind] = (account.consumed[kind] ?? 0) + thousandths;
    this.#countReclaimable(top, kind, 1);
    const change = unmetOf(account, kind) - before;
    if (change !== 0) this.#addHeadroom(account, kind, change);
    if (thousandths > 0) this.#mayBeOverLimit = true;
    this.#updateBits(top, account);
  }

  withhold(top: string, name: string, thousandths: number, part: Withheld = "withheld"): void {
    const account = this.#accounts.get(top);
    if (account === undefined || thousandths === 0) return;
    const kind = this.kinds.numberOf(name);
    account[part][kind] = (account[part][kind] ?? 0) + thousandths;
    this.#updateBits(top, account);
  }

  /** During `act`, the role may also have so much of what is set aside. */
  withSetAside<T>(top: string, usable: Quantities, act: () => T): T {
    const account = this.#accounts.get(top);
    if (account === undefined) return act();
    const change = (sign: 1 | -1): void => {
      for (const [name, thousandths] of Object.entries(usable)) {
        const kind = this.kinds.numberOf(name);
        account.setAside[kind] = (account.setAside[kind] ?? 0) + sign * thousandths;
      }
    };
    change(-1);
    const result = act();
    change(1);
    this.#updateBits(top, account);
    return result;
  }

  /** During `act`, the role may also have so much of what is withheld. */
  withCredit<T>(top: string, credit: Quantities, act: () => T): T {
    const account = this.#accounts.get(top);
    if (account === undefined) return act();
    for (const [name, thousandths] of Object.entries(credit))
      account.credit[this.kinds.numberOf(name)] = thousandths;
    const result = act();
    account.credit.length = 0;
    this.#updateBits(top, account);
    return result;
  }

  /**
   * How much of `free` the role may be offered: in the first stage its unmet guarantee, and in both
   * stages whatever its limit and the headroom allow beyond that.
   */
  allowance(top: string, kind: number, free: number, stage: QuotaStage, role = top): number {
    const account = this.#accounts.get(top);
    const needed = stage === "REST" ? 0 : Math.min(free, neededOf(account, kind));
    const more = Math.min(leftOf(account, kind) - needed, this.surplusOf(kind, role));
    return Math.min(free, needed + Math.max(0, more));
  }

  /** Cuts the resources down to the role's allowance; returns the same array if nothing is cut. */
  within(role: string, resources: Resources, stage: QuotaStage): Resources {
    const top = topRole(role);
    const left = new Map<string, number>();
    let isNeeded = stage === "REST";
    for (const [name, free] of Object.entries(meteredIn(resources))) {
      const kind = this.kinds.numberOf(name);
      isNeeded ||= neededOf(this.#accounts.get(top), kind) > 0;
      left.set(name, this.allowance(top, kind, free, stage, role));
    }
    if (!isNeeded) return [];
    const cut = resources.map((resource) => {
      if (isMetered(resource)) return take(resource, left);
      return isOfferedIn(stage, resource, role) ? resource : undefined;
    });
    const isWhole = cut.every((resource, at) => resource === resources[at]);
    return isWhole ? resources : cut.filter((resource) => resource !== undefined);
  }

  names(): Iterable<string> {
    return this.#accounts.keys();
  }

  bitsOf(top: string): QuotaBits {
    return this.#accounts.get(top)?.bits ?? NO_QUOTA;
  }

  /** With what is withheld of the limit. */
  consumedBy(top: string, kind: number): number {
    const account = this.#accounts.get(top);
    const limit = account?.limits.get(kind);
    return limit === undefined ? (account?.consumed[kind] ?? 0) : limit - leftOf(account, kind);
  }

  /** What the limit leaves; negative if the role is over it. */
  leftOf(top: string, kind: number): number {
    return leftOf(this.#accounts.get(top), kind);
  }

  unmetOf(top: string, kind: number): number {
    return unmetOf(this.#accounts.get(top), kind);
  }

  headroomOf(kind: number): number {
    return this.#headroom[kind] ?? 0;
  }

  freeOf(kind: number): number {
    return this.#agents.totalFree(kind);
  }

  /** What is free beyond the headroom that the role must leave. Default: it cannot borrow. */
  surplusOf(kind: number, role?: string): number {
    if (role !== undefined && this.#borrows(role)) return this.widestSurplusOf(kind);
    return this.#freeBeyond(kind, this.headroomOf(kind) - this.#covered(kind));
  }

  /** The surplus of a role that borrows, if there is any such role. No role has more. */
  widestSurplusOf(kind: number): number {
    const lent = this.#borrowers.size === 0 ? 0 : (this.#lent[kind] ?? 0);
    return this.#freeBeyond(kind, this.headroomOf(kind) - lent);
  }

  /** The role's surplus once preemptible roles have given up so much. */
  surplusAfter(
    kind: number,
    freed: { readonly thousandths: number; readonly role: string },
  ): number {
    const widest = this.widestSurplusOf(kind) + freed.thousandths;
    if (this.#borrows(freed.role)) return widest;
    const left = Math.max(0, (this.#reclaimable[kind] ?? 0) - freed.thousandths);
    const covered = Math.min(this.#lent[kind] ?? 0, left);
    return this.#freeBeyond(kind, this.headroomOf(kind) - covered) + freed.thousandths;
  }

  /** By kind, the lent headroom that the role may use without borrowing, if that can be any. */
  coveredFor(role: string): readonly number[] | undefined {
    if (this.#borrowers.size === 0 || this.#borrows(role)) return undefined;
    return this.#lent.map((_, kind) => this.#covered(kind));
  }

  /** How much the role can reserve without keeping what another role has lent. */
  reservableBy(role: string, kind: number): number {
    if (!this.#borrows(role) || !this.#lent[kind]) return UNLIMITED;
    return this.unmetOf(topRole(role), kind) + Math.max(0, this.surplusOf(kind));
  }

  /** Whether `role` may use the headroom of the top-level role `lender`. */
  lendsTo(lender: string, role: string): boolean {
    return this.#accounts.get(lender)?.lends === true && this.#borrows(role);
  }

  hasUnmetGuarantees(): boolean {
    return this.#rolesLacking > 0;
  }

  lacksGuarantee(role: string): boolean {
    return this.bitsOf(topRole(role)).GUARANTEED !== 0;
  }

  isAboveGuarantee(top: string, kind: number): boolean {
    return this.beyondGuarantee(top, kind) > 0;
  }

  /** How much the role can give up before its guarantee keeps the room. */
  beyondGuarantee(top: string, kind: number): number {
    const account = this.#accounts.get(top);
    if (account === undefined) return UNLIMITED;
    return Math.max(0, (account.consumed[kind] ?? 0) - guaranteeOf(account, kind));
  }

  isAnyOverLimit(): boolean {
    this.#mayBeOverLimit &&= [...this.#accounts.values()].some((account) =>
      [...account.limits.keys()].some((kind) => leftOf(account, kind) < 0),
    );
    return this.#mayBeOverLimit;
  }

  isShortOfHeadroom(): boolean {
    return this.#headroom.some((_, kind) => this.surplusOf(kind) < 0);
  }

  /** The lent headroom that need not be free, because its lenders can preempt that much. */
  #covered(kind: number): number {
    return Math.min(this.#lent[kind] ?? 0, this.#reclaimable[kind] ?? 0);
  }

  #freeBeyond(kind: number, headroom: number): number {
    return headroom === 0 ? UNLIMITED : this.#agents.totalFree(kind) - headroom;
  }

  #borrows(role: string): boolean {
    return this.#borrowers.size > 0 && noticeOf(this.#borrowers, role) !== undefined;
  }

  #addHeadroom({ lends }: Account, kind: number, thousandths: number): void {
    this.#headroom[kind] = this.headroomOf(kind) + thousandths;
    if (lends) this.#lent[kind] = (this.#lent[kind] ?? 0) + thousandths;
  }

  #countReclaimable(top: string, kind: number, sign: 1 | -1): void {
    const held = this.#borrowers.size === 0 ? undefined : this.#preemptible.get(top)?.[kind];
    if (!held) return;
    const account = this.#accounts.get(top);
    const above = account ? (account.consumed[kind] ?? 0) - guaranteeOf(account, kind) : held;
    const part = Math.max(0, Math.min(held, above));
    this.#reclaimable[kind] = (this.#reclaimable[kind] ?? 0) + sign * part;
  }

  #count(top: string, resource: Resource, sign: 1 | -1): void {
    if (resource.kind !== "SCALAR") return;
    this.consume(top, this.kinds.numberOf(resource.name), sign * resource.thousandths);
  }

  #updateBits(top: string, account: Account): void {
    let lacking = 0;
    for (const [kind] of account.guarantees) {
      if (neededOf(account, kind) > 0) lacking |= 1 << Math.min(kind, COLUMNS_MAX);
    }
    const room = minimumBits(leftOf(account, CPUS), leftOf(account, MEM));
    const { bits } = account;
    if (bits.GUARANTEED === lacking && bits.REST === room) return;
    this.#rolesLacking += Number(lacking !== 0) - Number(bits.GUARANTEED !== 0);
    account.bits = { GUARANTEED: lacking, REST: room };
    this.onBitsChanged(top);
  }
}

function leftOf(account: Account | undefined, kind: number): number {
  const left = (account?.limits.get(kind) ?? UNLIMITED) - (account?.consumed[kind] ?? 0);
  const open = lessWithheld(account, kind, left);
  return open - Math.max(0, Math.min(account?.setAside[kind] ?? 0, open));
}

/** The part of the unmet guarantee that the role may be offered. */
function neededOf(account: Account | undefined, kind: number): number {
  const needed = lessWithheld(account, kind, unmetOf(account, kind));
  return account?.setAside[kind] ? Math.max(0, Math.min(needed, leftOf(account, kind))) : needed;
}

/** What is withheld never puts a role over its limit, which would rescind its offers. */
function lessWithheld(account: Account | undefined, kind: number, left: number): number {
  const withheld = account?.withheld[kind];
  if (!withheld) return left;
  return left - Math.max(0, Math.min(withheld, left) - (account?.credit[kind] ?? 0));
}

function unmetOf(account: Account | undefined, kind: number): number {
  if (account === undefined) return 0;
  return Math.max(0, guaranteeOf(account, kind) - (account.consumed[kind] ?? 0));
}

function guaranteeOf({ guarantees }: Account, kind: number): number {
  for (const [each, guarantee] of guarantees) if (each === kind) return guarantee;
  return 0;
}

/** Resources reserved for an ancestor role wait for the second stage, as in Mesos. */
function isOfferedIn(stage: QuotaStage, resource: Resource, role: string): boolean {
  if (stage === "REST" || resource.kind !== "SCALAR" || resource.revocable) return true;
  return reservedRole(resource) === role;
}

/** Takes as much of the scalar as is left of its kind; a mounted disk whole or not at all. */
function take(resource: Resource, left: Map<string, number>): Resource | undefined {
  if (resource.kind !== "SCALAR") return resource;
  const budget = left.get(resource.name) ?? 0;
  const taken = Math.min(resource.thousandths, budget);
  if (taken < resource.thousandths && isIndivisible(resource)) return undefined;
  left.set(resource.name, budget - taken);
  if (taken === 0) return undefined;
  return taken === resource.thousandths ? resource : { ...resource, thousandths: taken };
}
