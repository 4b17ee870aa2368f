/** What each principal holds in the master. It follows the Changes of the tables. */

import { builtInOfPrincipal } from "../../api/built-ins.ts";
import { type Holder, Holdings, type Usage } from "../../api/totals.ts";
import type { Resource, Resources } from "../../resources/resource.ts";
import { memorySize } from "../../std/memory-size.ts";
import type { Change, Row } from "../../std/table.ts";
import type { FrameworkRow, Rows, TaskRow } from "./rows.ts";

/** Up to here, a task's name and statuses are covered by the total of tasks. */
const PLAIN_NAME_LENGTH = 256;
export const PLAIN_STATUSES_LENGTH = 6_000;

/** The tasks, executors and operations of one framework, without those that have an author. */
interface Account {
  holder: Holder;
  tasks: number;
  taskBytes: number;
  claims: number;
  claimBytes: number;
}

export class MasterUsage {
  readonly holdings = new Holdings();
  readonly #tasks = this.holdings.tally("tasks");
  readonly #taskBytes = this.holdings.tally("taskBytes");
  readonly #builtInClaims = new Holdings();
  readonly #accounts = new Map<string, Account>();

  follow({ table, before, after }: Change): void {
    // The table's name determines the type of its rows.
    const each = <R extends Row>(count: (row: R, sign: 1 | -1) => void): void => {
      if (after) count(after as R, 1);
      if (before) count(before as R, -1);
    };
    switch (table) {
      case "task":
        each<TaskRow>((row, sign) => this.#count(row, sign, taskBytesOf(row)));
        break;
      case "executor":
      case "operation":
        each<Rows["executor" | "operation"]>((row, sign) =>
          this.#count(row, sign, row.info.length),
        );
        break;
      case "update":
        each<Rows["update"]>(({ chargedTo, status }, sign) => {
          if (chargedTo)
            this.holdings.tally("updateBytes").add(chargedTo.holder, sign * status.length);
        });
        break;
      case "framework":
        each<FrameworkRow>((row, sign) => {
          this.holdings.add(row.principal, usageOfFramework(row), sign);
          if (sign === 1) this.#handOver(row);
          else if (after === undefined) this.#accounts.delete(row.id);
        });
        break;
      case "claim":
      case "budget":
      case "everyAgent":
      case "keep":
      case "kept":
        each<Rows["claim" | "budget" | "keep" | "kept"]>((row, sign) => {
          const account = this.#accountOf(row.frameworkId);
          // The totals of instances bound a service's kept rows, which must not fail a REQUEST.
          const keptBytes = builtInOfPrincipal(account.holder) ? 0 : KEPT_BYTES;
          const claimBytes = "wanted" in row ? keptBytes : claimBytesOf(row);
          const usage = { claims: Number(table === "claim"), claimBytes };
          this.claimHoldingsOf(account.holder).add(account.holder, usage, sign);
          account.claims += sign * usage.claims;
          account.claimBytes += sign * usage.claimBytes;
        });
        break;
      case "agent":
        each<Rows["agent"]>(({ total }, sign) => addReservations(this.holdings, total, sign));
        break;
    }
  }

  /** Built-in frameworks claim for all tenants, so they have these totals to themselves. */
  claimHoldingsOf(holder: Holder): Holdings {
    return builtInOfPrincipal(holder) ? this.#builtInClaims : this.holdings;
  }

  holderOf({ author, frameworkId = "" }: { author?: string; frameworkId?: string }): Holder {
    return author ?? this.#accounts.get(frameworkId)?.holder;
  }

  #count(row: { author?: string; frameworkId?: string }, sign: 1 | -1, bytes: number): void {
    const holder = this.holderOf(row);
    this.#tasks.add(holder, sign);
    if (bytes > 0) this.#taskBytes.add(holder, sign * bytes);
    if (row.author !== undefined || row.frameworkId === undefined) return;
    const account = this.#accountOf(row.frameworkId);
    account.tasks += sign;
    account.taskBytes += sign * bytes;
  }

  /** A principal may adopt a framework that had none. */
  #handOver({ id, principal }: FrameworkRow): void {
    const account = this.#accountOf(id);
    const { holder, claims, claimBytes, ...held } = account;
    if (holder === principal) return;
    this.holdings.add(holder, held, -1);
    this.holdings.add(principal, held, 1);
    this.claimHoldingsOf(holder).add(holder, { claims, claimBytes }, -1);
    this.claimHoldingsOf(principal).add(principal, { claims, claimBytes }, 1);
    account.holder = principal;
  }

  #accountOf(frameworkId: string): Account {
    let account = this.#accounts.get(frameworkId);
    if (account === undefined) {
      account = { holder: undefined, tasks: 0, taskBytes: 0, claims: 0, claimBytes: 0 };
      this.#accounts.set(frameworkId, account);
    }
    return account;
  }
}

export function usageOfFramework(
  row: Pick<FrameworkRow, "info" | "roles" | "offerConstraints">,
): Required<Pick<Usage, "frameworks" | "frameworkRoles" | "frameworkBytes" | "offerConstraints">> {
  return {
    frameworks: 1,
    frameworkRoles: row.roles.length,
    frameworkBytes: row.info.length,
    offerConstraints: row.offerConstraints?.length ?? 0,
  };
}

/** About what a row takes in memory besides its texts. */
const ROW_BYTES = 100;
/** A `KeptRow`, with its ids and resources. */
export const KEPT_BYTES = 1_000;

type ClaimParts = Pick<
  Rows["claim"],
  "id" | "name" | "resources" | "constraints" | "agents" | "avoidedAgents" | "ports"
>;

export function claimBytesOf(row: ClaimParts | Pick<Rows["budget"], "key">): number {
  if ("key" in row) return ROW_BYTES + row.key.length;
  const { id, name = "", resources, constraints = "", agents = [], avoidedAgents = [] } = row;
  const texts = [id, constraints, ...Object.keys(resources), ...agents, ...avoidedAgents];
  return texts.reduce(
    (sum, text) => sum + text.length + 16,
    ROW_BYTES + name.length + 8 * (row.ports?.length ?? 0),
  );
}

export function taskBytesOf(
  task: Pick<TaskRow, "name" | "user" | "group" | "statuses" | "terms">,
): number {
  const { name, user = "", group, statuses, terms } = task;
  const termsLength =
    (terms?.unit?.length ?? 0) + (terms?.budget?.length ?? 0) + (terms?.keepFor?.length ?? 0);
  // Packed statuses are short.
  const length = Array.isArray(statuses) ? statuses.reduce((sum, it) => sum + it.length, 0) : 0;
  return (
    Math.max(0, name.length + user.length + termsLength - PLAIN_NAME_LENGTH) +
    Math.max(0, length - PLAIN_STATUSES_LENGTH) +
    // After a load, each task of a group has its own list of the others.
    (group === undefined ? 0 : memorySize(group.taskIds))
  );
}

export function addReservations(holdings: Holdings, resources: Resources, sign: 1 | -1): void {
  for (const resource of resources) {
    if (isClaimed(resource))
      holdings.tally("reservationBytes").add(claimantOf(resource), sign * memorySize(resource));
  }
}

/** Whether an operation has made it. */
export function isClaimed({ reservations, disk }: Resource): boolean {
  return disk?.persistence !== undefined || reservations.at(-1)?.type === "DYNAMIC";
}

/** The reservations of services have one principal, so the top-level role stands for a team. */
export function claimantOf({ reservations, disk }: Resource): Holder {
  const last = reservations.at(-1);
  const principal = (disk?.persistence ?? last)?.principal;
  return builtInOfPrincipal(principal) ? `role ${last?.role.split("/")[0]}` : principal;
}
