/** The built-in framework that runs commands once: `<cluster>/runs`. */

import { Hono } from "hono";
import { anyText, oneOf, pageSize, single } from "../../api/parameters.ts";
import { RUN_DEFAULTS, type RunDefinition, runStates } from "../../protocol/runs.ts";
import { SchedulerError } from "../../sdk/error.ts";
import { textHash } from "../../std/text-hash.ts";
import type { BuiltIn, Visit } from "../built-in.ts";
import { Explainer } from "../fit/explainer.ts";
import { fitOf } from "../fit/fit.ts";
import { bodyOf, granted, parametersOf, Refused, refuse, requestKey, valid } from "../route.ts";
import { runRefusal } from "./core/commands.ts";
import { runsCore } from "./core/core.ts";
import type { RunsKinds } from "./core/kinds.ts";
import type { RunRow } from "./core/rows.ts";
import { findRun, listedRun, listRuns, shownRun } from "./core/selectors.ts";
import { parseRun } from "./definition.ts";
import { needsOf } from "./launch.ts";

const filters = {
  state: oneOf([...runStates, "live"]),
  run: anyText,
  limit: pageSize,
  cursor: single("the 'next' of a page", (text) => /^\d+$/.exec(text)?.[0]),
};

type Environment = { Bindings: Visit<RunsKinds> };

export const runs: BuiltIn<RunsKinds> = {
  frameworkName: "runs",
  core: runsCore,
  serve: (request, visit) => app.fetch(request, visit),
};

const app = new Hono<Environment>({ strict: false })
  .get("/runs", (c) => c.json(listRuns(c.env.state(), c.env.caller, parametersOf(c, filters))))
  .post("/runs", async (c) => {
    const { key } = parametersOf(c, { key: requestKey });
    const definition = valid(parseRun(await bodyOf(c)));
    const request = key === undefined ? undefined : requestOf(key, definition);
    const run = granted(c.env.command({ type: "CREATE", definition, request }));
    return c.json(listedRun(c.env.state(), run), 201);
  })
  .post("/runs/plan", async (c) => {
    const definition = valid(parseRun(await bodyOf(c)));
    const forbidden = runRefusal(c.env.caller, definition);
    if (forbidden !== undefined) refuse(403, forbidden);
    return c.json(
      await fitOf(c.env, needsOf(definition), definition.instances ?? RUN_DEFAULTS.instances),
    );
  })
  .get("/runs/:id", async (c) => {
    const run = granted(findRun(c.env.state(), c.env.caller, c.req.param("id")));
    const shown = shownRun(c.env.state(), c.env.caller, run);
    const why =
      shown.state === "WAITING"
        ? await new Explainer(c.env).queued(run.needs, run.obstacle)
        : undefined;
    return c.json({ ...shown, why });
  })
  .post("/runs/:id/kill", (c) => {
    const run = granted(c.env.command({ type: "KILL", id: c.req.param("id") }));
    return c.json(listedRun(c.env.state(), run));
  })
  .notFound((c) =>
    c.text("Use GET or POST /runs, POST /runs/plan, GET /runs/ID or POST /runs/ID/kill.", 404),
  )
  .onError((error, c) => {
    if (error instanceof Refused) return error.response;
    if (!SchedulerError.is(error)) throw error;
    return c.text(`The agents cannot be read: ${error.message}`, error.status === 403 ? 403 : 503);
  });

/** The digest only catches a key that is used again by mistake. */
function requestOf(key: string, definition: RunDefinition): RunRow["request"] {
  return { key, digest: String(textHash(JSON.stringify(definition))) };
}
