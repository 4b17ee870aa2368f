/** The built-in framework that runs commands once: `<cluster>/runs`. */

import { type Context, Hono } from "hono";
import { HTTPException } from "hono/http-exception";
import type { ContentfulStatusCode } from "hono/utils/http-status";
import { anyText, oneOf, pageSize, readParameters, single } from "../../api/parameters.ts";
import type { Checked } from "../../api/request.ts";
import {
  RUN_DEFAULTS,
  RUN_FILES_BYTES,
  type RunDefinition,
  runStates,
} from "../../protocol/runs.ts";
import { encodeBase64 } from "../../protocol/wire/base64.ts";
import { SchedulerError } from "../../sdk/error.ts";
import { formatBytes } from "../../std/readable.ts";
import type { BuiltIn, Visit } from "../built-in.ts";
import { refusalText } from "../task/refusal.ts";
import { runRefusal } from "./core/commands.ts";
import { runsCore } from "./core/core.ts";
import type { RunsKinds } from "./core/kinds.ts";
import type { RunRow } from "./core/rows.ts";
import { findRun, listedRun, listRuns, shownRun } from "./core/selectors.ts";
import { parseRun } from "./definition.ts";
import { fitOf, whyWaiting } from "./fit.ts";
import { needsOf } from "./launch.ts";

const BODY_BYTES = 2 * RUN_FILES_BYTES;

const requestKey = single(
  "up to 128 visible ASCII characters",
  (text) => /^[!-~]{1,128}$/.exec(text)?.[0],
);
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
  .get("/runs", (c) =>
    c.json(listRuns(c.env.state(), c.env.caller, valid(readParameters(c, filters)))),
  )
  .post("/runs", async (c) => {
    const { key } = valid(readParameters(c, { key: requestKey }));
    const definition = await definitionIn(c);
    const request = key === undefined ? undefined : await requestOf(key, definition);
    const run = granted(c.env.command({ type: "CREATE", definition, request }));
    return c.json(listedRun(c.env.state(), run), 201);
  })
  .post("/runs/plan", async (c) => {
    const definition = await definitionIn(c);
    const forbidden = runRefusal(c.env.caller, definition);
    if (forbidden !== undefined) refuse(403, forbidden);
    return c.json(
      await fitOf(c.env, needsOf(definition), definition.instances ?? RUN_DEFAULTS.instances),
    );
  })
  .get("/runs/:id", async (c) => {
    const run = granted(findRun(c.env.state(), c.env.caller, c.req.param("id")));
    const shown = shownRun(c.env.state(), c.env.caller, run);
    const why = shown.state === "WAITING" ? await whyWaiting(c.env, run) : undefined;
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
    if (error instanceof HTTPException) return c.text(error.message, error.status);
    if (!SchedulerError.is(error)) throw error;
    return c.text(`The agents cannot be read: ${error.message}`, error.status === 403 ? 403 : 503);
  });

async function definitionIn(c: Context<Environment>): Promise<RunDefinition> {
  const bytes = await c.req.arrayBuffer();
  if (bytes.byteLength > BODY_BYTES)
    refuse(413, `A run must not exceed ${formatBytes(BODY_BYTES)}.`);
  let document: unknown;
  try {
    document = JSON.parse(
      new TextDecoder("utf-8", { fatal: true, ignoreBOM: false }).decode(bytes),
    );
  } catch {
    refuse(400, 'The definition is not JSON. The shortest one is {"command": "hostname"}.');
  }
  const parsed = parseRun(document);
  return parsed.ok ? parsed.value : refuse(parsed.error.status, refusalText(parsed.error));
}

async function requestOf(key: string, definition: RunDefinition): Promise<RunRow["request"]> {
  const digest = await crypto.subtle.digest(
    "SHA-256",
    new TextEncoder().encode(JSON.stringify(definition)),
  );
  return { key, digest: encodeBase64(new Uint8Array(digest)) };
}

function valid<T>(parameters: Checked<T>): T {
  return parameters.ok ? parameters.value : refuse(400, parameters.error.body);
}

function granted(reply: RunsKinds["reply"]): RunRow {
  return reply.ok ? reply.value : refuse(reply.error.status, reply.error.message);
}

function refuse(status: ContentfulStatusCode, message: string): never {
  throw new HTTPException(status, { message });
}
