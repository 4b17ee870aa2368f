/**
 * The smallest framework that shows what a host does: it keeps one task running for each wish. It
 * retries nothing by timer and checks no rights, so it hides no fault of the host or the master.
 */

import type { BuiltIn } from "../../../worker/frameworks/built-in.ts";
import type { Author, MasterEvent, Stored } from "../../../worker/frameworks/core/contract.ts";
import { authorOf } from "../../../worker/frameworks/core/rights.ts";
import { Tables } from "../../../worker/frameworks/core/tables.ts";
import { beginTurn, type Turn } from "../../../worker/frameworks/core/turn.ts";
import type * as sharing from "../../../worker/protocol/rimrock/sharing.ts";
import { isTerminal } from "../../../worker/protocol/task-state.ts";
import type * as mesos from "../../../worker/protocol/v1/mesos.ts";
import { least } from "../../../worker/std/least.ts";
import { type ClusterOptions, startCluster } from "../support/cluster.ts";

export interface Wish {
  readonly id: string;
  readonly role?: string;
  readonly task?: Partial<mesos.TaskInfo>;
  readonly notBeforeMs?: number;
  /** Sent in a REQUEST before each launch. */
  readonly requests?: sharing.Requests;
  /** The step that saves it throws at its end. */
  readonly isPoison?: boolean;
}

interface WishRow extends Wish {
  readonly seq: number;
  readonly author: Author;
  readonly launches: number;
  readonly taskId?: string;
  readonly error?: string;
}

interface Kinds {
  readonly state: ReturnType<typeof load>;
  readonly command: readonly Wish[];
  readonly reply: undefined;
  readonly notice: string;
}

function load(stored: Stored) {
  const tables = new Tables(stored);
  return {
    tables,
    wishes: tables.open<WishRow>("wish", ({ id }) => id),
    past: stored.cold<Wish>("past"),
  };
}

const roleOf = ({ role = "*" }: Wish) => role;
const isWaiting = (wish: WishRow) => !wish.taskId && !wish.error && !wish.notBeforeMs;

export const keeper: BuiltIn<Kinds> = {
  frameworkName: "marathon",
  core: {
    load,
    step(state, stamped) {
      const turn = beginTurn<Kinds>(state, stamped);
      const { input } = stamped;
      if (input.type === "COMMAND")
        for (const wish of input.command) save(turn, wish, authorOf(input.caller));
      if (input.type === "EVENTS") for (const event of input.events) hear(turn, event);
      for (const wish of input.type === "TIMER_DUE" ? state.wishes.rows() : [])
        if (Number(wish.notBeforeMs) <= turn.nowMs)
          state.wishes.put({ ...wish, notBeforeMs: undefined });
      return { changes: state.tables.takeChanges(), effects: turn.effects };
    },
    nextDueMs: ({ wishes }) => least(wishes.rows().map(({ notBeforeMs }) => notBeforeMs)),
    demand: ({ wishes }) => ({
      roles: wishes.rows().map(roleOf),
      wanting: wishes.rows().filter(isWaiting).map(roleOf),
    }),
  },
  async serve(request, visit) {
    const { url, method, headers } = request;
    if (url.endsWith("/events")) return visit.stream("open\n", (ids) => `${ids}\n`);
    if (url.endsWith("/roles")) return Response.json(await visit.operator.records.get("/roles"));
    if (method === "POST") visit.command([JSON.parse(await request.text())].flat());
    const { wishes, past } = visit.state();
    return Response.json({
      url,
      headers: [...headers.keys()],
      caller: visit.caller,
      wishes: wishes.rows(),
      past: past.keys({ limit: 100 }),
    });
  },
};

function save({ state, effects }: Turn<Kinds>, wish: Wish, author: Author): void {
  const { id } = wish;
  const { seq = state.tables.newSeq(), launches = 0, taskId } = state.wishes.get(id) ?? {};
  state.wishes.put({ ...wish, seq, author, launches, taskId });
  state.past.put(id, wish);
  effects.push(
    { type: "NOTIFY", notice: id },
    {
      type: "ANNOUNCE",
      announcement: {
        type: "service.saved",
        id,
        message: "Saved",
        role: roleOf(wish),
        owner: author.value,
      },
    },
  );
  if (wish.isPoison) throw new Error("poison");
}

function hear(turn: Turn<Kinds>, event: MasterEvent): void {
  const { wishes } = turn.state;
  if (event.type === "OFFERS") for (const offer of event.offers) accept(turn, offer);
  if (event.type === "SUBSCRIBED") {
    const tasks = wishes
      .rows()
      .flatMap(({ taskId }) => (taskId ? { task_id: { value: taskId } } : []));
    turn.effects.push({ type: "CALL", call: { type: "RECONCILE", reconcile: { tasks } } });
  }
  if (event.type !== "UPDATE") return;
  const { task_id, state, message } = event.status;
  const wish = wishes.get(task_id.value.split(".")[0] ?? "");
  if (
    wish?.taskId === task_id.value &&
    (isTerminal(state) || ["TASK_UNKNOWN", "TASK_GONE_BY_OPERATOR"].includes(state))
  )
    wishes.put({ ...wish, taskId: undefined, error: state === "TASK_ERROR" ? message : undefined });
}

function accept(
  { state: { wishes }, effects }: Turn<Kinds>,
  { id, agent_id, allocation_info }: mesos.Offer,
): void {
  const waiting = wishes
    .rows()
    .filter((wish) => isWaiting(wish) && roleOf(wish) === allocation_info?.role);
  const operations = waiting.map((wish): mesos.OfferOperation => {
    const taskId = `${wish.id}.${wish.launches}`;
    wishes.put({ ...wish, taskId, launches: wish.launches + 1 });
    if (wish.requests)
      effects.push({
        type: "CALL",
        call: { type: "REQUEST", request: { rimrock: wish.requests } },
      });
    const resources = [{ name: "cpus", type: "SCALAR", scalar: { value: 0.01 } }] as const;
    const task = {
      name: wish.id,
      task_id: { value: taskId },
      agent_id,
      resources,
      command: { value: "serve" },
      ...wish.task,
    };
    return { type: "LAUNCH", launch: { task_infos: [task] } };
  });
  effects.push({
    type: "CALL",
    call: { type: "ACCEPT", accept: { offer_ids: [id], operations } },
    authors: waiting.map(({ author }) => author),
  });
}

export async function startKeeper(options: ClusterOptions = {}) {
  const cluster = await startCluster({ builtIns: { services: keeper }, ...options });
  return Object.assign(cluster, {
    wish: (wish: Wish | readonly Wish[], token?: string) =>
      cluster.request("POST", "/services", wish, { token }),
    wishes: async (): Promise<WishRow[]> => (await cluster.request("GET", "/services")).json.wishes,
    taskIds: () =>
      cluster
        .tasks()
        .map(({ id }) => id)
        .sort(),
    announced: async (token?: string): Promise<string[]> => {
      const { json } = await cluster.request(
        "GET",
        "/events/search?types=service&limit=1000",
        undefined,
        { token },
      );
      return json.events.map(({ definition }: { definition: Wish }) => definition.id).reverse();
    },
  });
}
