import { isTerminal } from "../protocol/task-state.ts";
import { type Change, type Recorder, Table } from "../std/table.ts";
import { Allocation } from "./allocator/allocation.ts";
import { ClaimAgenda } from "./state/claim-agenda.ts";
import { type ColdReader, ColdStore } from "./state/cold.ts";
import { Filters } from "./state/filters.ts";
import { Index } from "./state/index.ts";
import { LastOffers } from "./state/last-offers.ts";
import { leanRows } from "./state/lean-rows.ts";
import { Outflow } from "./state/outflow.ts";
import type { CounterName, Rows, TableName } from "./state/rows.ts";
import { expectsTaskLost } from "./state/rows.ts";
import { defaultSettings, type MasterSettings } from "./state/settings.ts";
import { SharedValues } from "./state/shared-values.ts";
import { counterNames, type MasterState, type RowStreams } from "./state/state.ts";
import { keyOf, type Tables, tableNames } from "./state/tables.ts";

interface StateOptions {
  readonly cold: ColdReader;
  readonly settings?: MasterSettings;
}

/** An empty cluster. Its first step must be RESTARTED. */
export function createState(options: StateOptions): MasterState {
  return loadState({}, options);
}

/** The state as it was stored. Its first step must be RESTARTED. */
export function loadState(rows: RowStreams, options: StateOptions): MasterState {
  const changes: Change[] = [];
  const record = (change: Change): void => {
    state.changes.push(change);
    follow(state, change);
  };
  const tables = createTables(record, () => state);
  const settings = options.settings ?? defaultSettings;
  const filters = new Filters((client, agent) => {
    allocation.filtersChanged(client, agent);
    const id = tables.hold.size > 0 ? allocation.agents.idAt(agent) : undefined;
    if (id !== undefined && state.index.holdsOfAgent(id).length > 0) state.claims.toLend.add(id);
  });
  const allocation: Allocation = new Allocation(tables, filters, settings);
  const state: MasterState = {
    settings,
    tables,
    cold: new ColdStore(options.cold),
    index: new Index(tables),
    filters,
    shared: new SharedValues(),
    allocation,
    lastOffers: new LastOffers(),
    outflow: new Outflow(settings.outflow),
    claims: new ClaimAgenda(),
    declineStreaks: { byFramework: new Map(), rotationDueMs: undefined },
    changes,
    startedMs: 0,
    next: new Map(),
    acknowledged: new Map(),
    withheldCommands: new Map(),
    taskTextRelays: new Set(),
    completedCounts: new Map(),
  };
  for (const name of tableNames) {
    if (name !== "command") loadTable(state, name, rows[name] ?? []);
    else loadTable(state, name, [...(rows.command ?? []), ...launchCommands(tables)]);
  }
  for (const name of counterNames) {
    state.next.set(name, tables.counter.get(name)?.reserved ?? firstNumber(name));
  }
  return state;
}

function createTables(record: Recorder, state: () => MasterState): Tables {
  const table = <T extends TableName>(name: T): Table<Rows[T]> => {
    const leanRow = leanRows[name];
    const lean = leanRow && ((row: Rows[T], before?: Rows[T]) => leanRow(row, state(), before));
    return new Table<Rows[T]>({ name, keyOf: keyOf[name], record, lean });
  };
  return {
    cluster: table("cluster"),
    counter: table("counter"),
    framework: table("framework"),
    completedFramework: table("completedFramework"),
    stream: table("stream"),
    agent: table("agent"),
    goneAgent: table("goneAgent"),
    offer: table("offer"),
    task: table("task"),
    executor: table("executor"),
    operation: table("operation"),
    update: table("update"),
    command: table("command"),
    acl: table("acl"),
    role: table("role"),
    audit: table("audit"),
    credential: table("credential"),
    machine: table("machine"),
    secret: table("secret"),
    hook: table("hook"),
    builtIn: table("builtIn"),
    authorLimit: table("authorLimit"),
    claim: table("claim"),
    budget: table("budget"),
    everyAgent: table("everyAgent"),
    keep: table("keep"),
    kept: table("kept"),
    belowDue: table("belowDue"),
    pastUse: table("pastUse"),
    fleet: table("fleet"),
    fleetMachine: table("fleetMachine"),
    demand: table("demand"),
    plan: table("plan"),
    hold: table("hold"),
    inverseOffer: table("inverseOffer"),
    inverseAnswer: table("inverseAnswer"),
    subscriber: table("subscriber"),
    relay: table("relay"),
    relayWatch: table("relayWatch"),
    spare: table("spare"),
    spareLease: table("spareLease"),
  };
}

function loadTable<T extends TableName>(
  state: MasterState,
  name: T,
  rows: Iterable<Rows[T]>,
): void {
  for (const [key, after] of state.tables[name].load(rows))
    follow(state, { table: name, key, before: undefined, after });
}

/** The order matters: the allocation reads the indexes that are updated before it. */
function follow(state: MasterState, change: Change): void {
  state.index.follow(change);
  state.allocation.follow(change);
  state.lastOffers.follow(change);
  state.outflow.follow(change);
}

/** Rebuilds the launches of tasks without an update. Agents skip duplicates by their number. */
function launchCommands({ task: tasks, framework }: Tables): Rows["command"][] {
  const commands = new Map<number, Rows["command"]>();
  const expectLost = new Set(
    framework
      .rows()
      .filter(expectsTaskLost)
      .map(({ id }) => id),
  );
  for (const task of tasks.values()) {
    const { run: seq, agentId, frameworkId, id, group } = task;
    if (task.statusState !== "TASK_STAGING" || isTerminal(task.state)) continue;
    if (task.isAdopted) continue;
    // The launch was cancelled when the task was reported lost.
    if (task.unreachableMs !== undefined && expectLost.has(frameworkId)) continue;
    commands.set(seq, {
      seq,
      agentId,
      command:
        group === undefined
          ? { type: "RUN_TASK", frameworkId, taskId: id }
          : { type: "RUN_TASK_GROUP", frameworkId, ...group },
    });
  }
  return [...commands.values()];
}

/** Seqs below 100 belong to the counters' own rows. */
function firstNumber(name: CounterName): number {
  return name === "seq" ? 100 : 0;
}
