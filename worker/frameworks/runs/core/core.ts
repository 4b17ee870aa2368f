/**
 * The pure core of runs. An instance starts at most once: its launch is stored before it is sent,
 * and is repeated only if the master shows that it never reached an agent.
 */

import { unreachable } from "../../../std/assert.ts";
import { least } from "../../../std/least.ts";
import type { Core, Input } from "../../core/contract.ts";
import { beginTurn } from "../../core/turn.ts";
import { createRun, killRun } from "./commands.ts";
import { killTasks, stopOverdue } from "./endings.ts";
import type { RunsKinds, RunsTurn } from "./kinds.ts";
import { launchWaiting } from "./offers.ts";
import { State } from "./state.ts";
import { applyUpdate, askAboutUnreachable } from "./updates.ts";

export const runsCore: Core<RunsKinds> = {
  load: (stored) => new State(stored),
  step(state, stamped) {
    const turn = beginTurn<RunsKinds>(state, stamped);
    state.session.hear(turn, stamped.input);
    // An offer may arrive before a timer that is already due.
    stopOverdue(turn);
    const reply = handle(turn, stamped.input);
    state.session.finish(turn);
    return { changes: state.tables.takeChanges(), effects: turn.effects, reply };
  },
  nextDueMs: ({ deadlines, questions, session }) =>
    least([deadlines.nextDueMs(), questions.nextDueMs(), session.ledger.nextDueMs()]),
  demand: ({ roles }) => ({
    roles: [...roles.keys()],
    wanting: [...roles].filter(([, { waiting }]) => waiting.size > 0).map(([role]) => role),
  }),
};

function handle(turn: RunsTurn, input: Input<RunsKinds>): RunsKinds["reply"] | undefined {
  const { session, runs } = turn.state;
  switch (input.type) {
    case "COMMAND": {
      const { caller, command } = input;
      return command.type === "CREATE"
        ? createRun(turn, caller, command)
        : killRun(turn, caller, command.id);
    }
    case "EVENTS": {
      for (const event of input.events) {
        session.hear(turn, event);
        if (event.type === "UPDATE") applyUpdate(turn, event.status);
      }
      const offers = input.events.flatMap((event) => (event.type === "OFFERS" ? event.offers : []));
      session.answer(turn, offers, (pool) => launchWaiting(turn, pool));
      return undefined;
    }
    case "RESTARTED":
      for (const run of runs.values()) if (run.stop) killTasks(turn, run);
      return undefined;
    case "TIMER_DUE":
      askAboutUnreachable(turn);
      return undefined;
    case "DISCONNECTED":
      return undefined;
    default:
      return unreachable(input);
  }
}
