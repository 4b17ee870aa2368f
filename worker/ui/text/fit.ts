/**
 * Estimates whether tasks would fit on other agents, by scalar resources and reservations. Offered
 * resources count as room. It knows nothing of ports, volumes or the frameworks' own constraints.
 */
import type { ListedAgent } from "../../protocol/records/lists.ts";
import type { Amounts, TaskRecord } from "../../protocol/records/records.ts";
import { ANY_ROLE, ancestorsOf } from "../../resources/roles.ts";

export const fitFields = ["id", "hostname", "total", "reserved", "allocated_by_role"] as const;
type Candidate = Pick<ListedAgent, (typeof fitFields)[number]>;
type Need = Pick<TaskRecord, "role" | "resources">;

/** Thousandths by "ROLE RESOURCE". A role's name has no spaces. */
type Room = Map<string, number>;

/** Places the largest task first, on the first agent with room. Tasks without a place lead. */
export function placeElsewhere<Task extends Need>(
  tasks: readonly Task[],
  agents: readonly Candidate[],
): readonly { readonly task: Task; readonly agent: Candidate | undefined }[] {
  const rooms = agents.map((agent) => ({ agent, room: roomOf(agent) }));
  const more = (a: Need, b: Need, name: string) =>
    (b.resources[name] ?? 0) - (a.resources[name] ?? 0);
  return tasks
    .toSorted((a, b) => more(a, b, "gpus") || more(a, b, "cpus") || more(a, b, "mem"))
    .map((task) => {
      const claims = claimsOf(task);
      const found = rooms.find(({ room }) =>
        claims.every(
          ({ pools, wanted }) =>
            pools.reduce((sum, pool) => sum + (room.get(pool) ?? 0), 0) >= wanted,
        ),
      );
      if (found) take(found.room, task);
      return { task, agent: found?.agent };
    })
    .sort((a, b) => Number(a.agent !== undefined) - Number(b.agent !== undefined));
}

function roomOf({ total, reserved, allocated_by_role }: Candidate): Room {
  const room: Room = new Map();
  const put = (role: string, amounts: Amounts): void => {
    for (const [name, amount] of Object.entries(amounts))
      room.set(`${role} ${name}`, Math.round(amount * 1_000));
  };
  put(ANY_ROLE, total);
  for (const [role, resources] of Object.entries(reserved)) {
    take(room, { role: ANY_ROLE, resources });
    put(role, resources);
  }
  for (const [role, resources] of Object.entries(allocated_by_role))
    take(room, { role, resources });
  return room;
}

/** A role draws on its own reservations, then on its ancestors', then on what is unreserved. */
function claimsOf({ role, resources }: Need) {
  const owners = [...new Set([role, ...ancestorsOf(role), ANY_ROLE])];
  return Object.entries(resources).map(([name, amount]) => ({
    pools: owners.map((owner) => `${owner} ${name}`),
    wanted: Math.round(amount * 1_000),
  }));
}

function take(room: Room, need: Need): void {
  for (let { pools, wanted } of claimsOf(need)) {
    for (const pool of pools) {
      const left = room.get(pool) ?? 0;
      room.set(pool, Math.max(left - wanted, 0));
      wanted = Math.max(wanted - left, 0);
    }
  }
}
