/** The built-in framework that runs commands once: `<cluster>/runs`. */

import { defaultRoleOf, sightOf } from "../../api/authorizer.ts";
import { anyText, oneOf, pageSize, single, wholeNumber } from "../../api/parameters.ts";
import { pathParameter } from "../../api/router.ts";
import { lackOf } from "../../protocol/agents/abilities.ts";
import type { RunRoutes } from "../../protocol/http/workloads.ts";
import { RUNS_FRAMEWORK } from "../../protocol/runs/run-tasks.ts";
import {
  instanceFilters,
  RUN_DEFAULTS,
  RUN_INSTANCES_MAX,
  type RunDefinition,
  runStates,
} from "../../protocol/runs/runs.ts";
import { TASK_SIGNALS, taskSignalOf } from "../../protocol/tasks/signals.ts";
import { tasksOf } from "../../sdk/run-task.ts";
import { least } from "../../std/least.ts";
import { textHash } from "../../std/text-hash.ts";
import type { BuiltIn, Visit } from "../built-in.ts";
import { needsFor } from "../core/tenants.ts";
import { fitOf, gangFitOf } from "../fit/fit.ts";
import { KnownSecrets } from "../fit/secrets.ts";
import { surveyMachines } from "../fit/survey.ts";
import {
  bodyOf,
  granted,
  type Handlers,
  parametersOf,
  pathsOf,
  Refused,
  refuse,
  requestKey,
  routerOf,
  textFailure,
  valid,
} from "../route.ts";
import { expectedRole, runRefusal } from "./core/commands.ts";
import { runsCore } from "./core/core.ts";
import { dependenciesOf } from "./core/dependencies.ts";
import { runningInstances } from "./core/interruptions.ts";
import type { RunsKinds } from "./core/kinds.ts";
import type { RunRow } from "./core/rows.ts";
import { findRun, listedRun, listInstances, listRuns, shownRun } from "./core/selectors.ts";
import { limitSecondsOf } from "./core/waiting.ts";
import { parseRun, parseUpdate } from "./definition.ts";
import { needsOf, secretsOf } from "./launch.ts";
import { listPeople } from "./people.ts";
import { explainRun, listQueue } from "./queue.ts";

const filters = {
  state: oneOf([...runStates, "live", "stuck"]),
  run: anyText,
  number: wholeNumber({ min: 0, max: Number.MAX_SAFE_INTEGER }),
  limit: pageSize,
  cursor: single("the 'next' of a page", (text) => /^\d+$/.exec(text)?.[0]),
};

const AGENTS_READ = 1_000;
const instance = wholeNumber({ min: 1, max: RUN_INSTANCES_MAX });
const signalName = single(`one of ${TASK_SIGNALS.join(", ")}`, taskSignalOf);

const HIDDEN_GUARANTEES =
  "Quota guarantees of teams that you cannot see may still delay the gang; if it waits, run: rimrock why RUN";

const ROUTES: Handlers<Visit<RunsKinds>, keyof RunRoutes> = {
  "GET /runs": (c) => listRuns(c.env.state(), c.env.caller, parametersOf(c, filters)),
  "POST /runs": async (c) => {
    const { key } = parametersOf(c, { key: requestKey });
    const definition = definitionOf(c.env, await bodyOf(c));
    const request = key === undefined ? undefined : requestOf(key, definition);
    const run = granted(c.env.command({ type: "CREATE", definition, request }));
    c.status(201);
    return listedRun(c.env.state(), run);
  },
  "POST /runs/plan": async (c) => {
    const definition = definitionOf(c.env, await bodyOf(c));
    const forbidden = runRefusal(c.env.caller, definition);
    if (forbidden !== undefined) refuse(403, forbidden);
    granted(dependenciesOf(c.env.state(), c.env.caller, { ...definition, isArray: false }));
    const names = secretsOf(definition);
    const sentence = (await KnownSecrets.read(c.env, names)).missing(names);
    if (sentence !== undefined) return { starts: "NEVER", sentence, agents: [] };
    const needs = needsFor(c.env.caller, needsOf(definition));
    const { instances = RUN_DEFAULTS.instances, parallel = instances } = definition;
    const count = Math.min(instances, parallel);
    const hasSidecars = tasksOf(definition).some((it) => it.sidecar);
    const seconds = least([limitSecondsOf(definition, { hasSidecars }), definition.timeoutSeconds]);
    const timing = { nowMs: c.env.nowMs(), limitMs: seconds && seconds * 1_000 };
    const context = { operator: c.env.operator, state: () => c.env.state(), timing };
    const { line: _, ...fit } = await (definition.gang ? gangFitOf : fitOf)(context, needs, count);
    // The master has checked the quota for one member, and the plan only the visible roles for all.
    const isUnsure = definition.gang && count > 1 && fit.starts === "NOW" && sightOf(c.env.caller);
    return isUnsure ? { ...fit, sentence: `${fit.sentence} ${HIDDEN_GUARANTEES}` } : fit;
  },
  "GET /runs/queue": (c) =>
    listQueue(c.env, parametersOf(c, { role: anyText, run: anyText, limit: pageSize })),
  "GET /runs/people": (c) => {
    const filter = parametersOf(c, { role: anyText });
    return listPeople(c.env.state(), c.env.caller, { ...filter, nowMs: c.env.nowMs() });
  },
  "GET /runs/:id": async (c) => {
    const run = granted(findRun(c.env.state(), c.env.caller, pathParameter(c, "id")));
    const shown = shownRun(c.env.state(), c.env.caller, run);
    return { ...shown, why: await explainRun(c.env, run) };
  },
  "GET /runs/:id/instances": (c) => {
    const { limit, cursor } = filters;
    const filter = parametersOf(c, { state: oneOf(instanceFilters), limit, cursor });
    const run = granted(findRun(c.env.state(), c.env.caller, pathParameter(c, "id")));
    return listInstances(c.env.state(), c.env.caller, run, filter);
  },
  "POST /runs/:id/retry": (c) => {
    const run = granted(c.env.command({ type: "RETRY", id: pathParameter(c, "id") }));
    return listedRun(c.env.state(), run);
  },
  "POST /runs/:id/instances/:number/kill": (c) => {
    const [id, text] = [pathParameter(c, "id"), pathParameter(c, "number")];
    if (!/^\d+$/.test(text)) refuse(400, "The instance must be a whole number, from 1.");
    const run = granted(c.env.command({ type: "KILL_INSTANCE", id, number: Number(text) }));
    return listedRun(c.env.state(), run);
  },
  "POST /runs/:id/signal": async (c) => {
    const { name: signal, instance: number } = parametersOf(c, { name: signalName, instance });
    if (signal === undefined) refuse(400, "The parameter 'name' is required, such as name=USR1.");
    const id = pathParameter(c, "id");
    await requireSignals(c.env, granted(findRun(c.env.state(), c.env.caller, id)), number);
    return listedRun(c.env.state(), granted(c.env.command({ type: "SIGNAL", id, number, signal })));
  },
  "POST /runs/:id/requeue": (c) => {
    const [id, number] = [pathParameter(c, "id"), parametersOf(c, { instance }).instance];
    return listedRun(c.env.state(), granted(c.env.command({ type: "REQUEUE", id, number })));
  },
  "POST /runs/:id/update": async (c) => {
    const [id, changes] = [pathParameter(c, "id"), valid(parseUpdate(await bodyOf(c)))];
    return listedRun(c.env.state(), granted(c.env.command({ type: "UPDATE", id, changes })));
  },
  "POST /runs/:id/kill": (c) => {
    const run = granted(c.env.command({ type: "KILL", id: pathParameter(c, "id") }));
    return listedRun(c.env.state(), run);
  },
};

export const runs: BuiltIn<RunsKinds> = {
  frameworkName: RUNS_FRAMEWORK,
  core: runsCore,
  expectedRole,
  serve: routerOf(pathsOf<Visit<RunsKinds>>(ROUTES), {
    failure: textFailure,
    notFound:
      "Use GET or POST /runs, POST /runs/plan, GET /runs/queue, GET /runs/people, " +
      "GET /runs/ID[/instances], or POST /runs/ID/kill, /retry, /requeue, /signal or /update.",
    servesHead: true,
    masterFailed: ({ status, message }) =>
      new Refused(status === 403 ? 403 : 503, `Could not list the agents: ${message}`),
  }),
};

/** An older agent would drop the signal without a word. A run with `signal` never lands on one. */
async function requireSignals(
  visit: Visit<RunsKinds>,
  run: RunRow,
  number: number | undefined,
): Promise<void> {
  if (run.needs.abilities?.includes("signals")) return;
  const used = new Set(
    runningInstances(visit.state(), run, number).map((it) => it.launch?.site.agentId),
  );
  const { machines } = await surveyMachines(visit.operator, {
    limit: AGENTS_READ,
    wantsDetails: false,
  });
  const old = machines.find(({ id, lacks }) => used.has(id) && lacks?.includes("signals"));
  if (old) refuse(409, `Agent ${old.hostname} is ${lackOf({ lacks_signals: true }, ["signals"])}.`);
}

function definitionOf({ caller }: Visit<RunsKinds>, document: unknown): RunDefinition {
  const definition = valid(parseRun(document));
  const role = definition.role ?? defaultRoleOf(caller);
  return role === RUN_DEFAULTS.role ? definition : { ...definition, role };
}

/** The digest only catches a key that is used again by mistake. */
function requestOf(key: string, definition: RunDefinition): RunRow["request"] {
  return { key, digest: String(textHash(JSON.stringify(definition))) };
}
