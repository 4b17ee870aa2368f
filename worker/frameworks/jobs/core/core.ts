/**
 * The pure core of jobs. A run is a row before it is a task, and its next attempt starts only after
 * the master has reported the end of the one before.
 */

import { unreachable } from "../../../std/assert.ts";
import { least } from "../../../std/least.ts";
import { ok } from "../../../std/result.ts";
import type { Core, Input } from "../../core/contract.ts";
import { beginTurn } from "../../core/turn.ts";
import { obey } from "./commands.ts";
import { crowdDelayMs, wakeJobs } from "./due-times.ts";
import { askAfterImport, distrustImported } from "./import.ts";
import type { Done, JobsKinds, JobsTurn } from "./kinds.ts";
import { launchWaiting } from "./offers.ts";
import { checkChildren } from "./parents.ts";
import { tendJob } from "./queue.ts";
import { State } from "./state.ts";
import { tendRuns } from "./timers.ts";
import { applyUpdate } from "./updates.ts";

export const jobsCore: Core<JobsKinds> = {
  load: (stored) => new State(stored),
  step(state, stamped) {
    const turn = beginTurn<JobsKinds>(state, stamped);
    state.session.hear(turn, stamped.input);
    const handled = handle(turn, stamped.input);
    settle(turn);
    const reply = handled?.ok ? ok(refreshed(state, handled.value)) : handled;
    state.jobs.save();
    state.session.finish(turn);
    return { changes: state.tables.takeChanges(), effects: turn.effects, reply };
  },
  nextDueMs(state) {
    const { jobs, timers, unchecked, imported, session } = state;
    if (unchecked.size > 0) return 0;
    const wakeMs =
      jobs.nextWakeMs === undefined ? undefined : jobs.nextWakeMs + crowdDelayMs(state);
    return least([wakeMs, timers.nextDueMs(), imported?.askAtMs, session.ledger.nextDueMs()]);
  },
  demand: ({ roles, queues }) => ({
    roles: roles.rows().map(({ role }) => role),
    wanting: [...queues.headings()],
  }),
};

function handle(turn: JobsTurn, input: Input<JobsKinds>): JobsKinds["reply"] | undefined {
  const { session } = turn.state;
  switch (input.type) {
    case "COMMAND":
      return obey(turn, input.caller, input.command);
    case "EVENTS": {
      for (const event of input.events) {
        session.hear(turn, event);
        if (event.type === "UPDATE") applyUpdate(turn, event.status);
      }
      const offers = input.events.flatMap((event) => (event.type === "OFFERS" ? event.offers : []));
      // After an outage, offers may come before the timer that supersedes a waiting run.
      if (offers.length > 0) wakeJobs(turn);
      settle(turn);
      session.answer(turn, offers, (pool) => launchWaiting(turn, pool));
      return undefined;
    }
    case "TIMER_DUE":
      wakeJobs(turn);
      // A run's lateness is announced with the reason why it waits.
      settle(turn);
      tendRuns(turn);
      askAfterImport(turn);
      return undefined;
    case "RESTARTED":
      if (input.isImported) distrustImported(turn);
      return undefined;
    case "DISCONNECTED":
      return undefined;
    default:
      return unreachable(input);
  }
}

function settle(turn: JobsTurn): void {
  const { untended } = turn.state;
  checkChildren(turn);
  for (const name of untended) {
    tendJob(turn, name);
    untended.delete(name);
  }
}

function refreshed(state: State, { job, runs }: Done): Done {
  return {
    job: state.jobs.get(job.name) ?? job,
    runs: runs.flatMap((run) => state.line(run) ?? []),
  };
}
