/**
 * The master's JSON documents, and the endpoints about its process. As in Mesos, most take any
 * method. The file endpoints answer like a Mesos without a log file: our log goes to the platform.
 */

import { type Answer, answerOf, DONE, PLAIN_TEXT } from "../../api/answer.ts";
import { edgeErrors } from "../../api/edge-errors.ts";
import {
  bytesOf,
  checkCallback,
  checkTimeout,
  documentAnswer,
  readLoggingToggle,
} from "../../api/request.ts";
import { asLine, requestErrors } from "../../api/request-errors.ts";
import { type DocumentPath, ObjectOlder } from "../../ports/ports.ts";
import type { VersionFacts } from "../../protocol/build-facts.ts";
import { UPLOAD_METRICS } from "../../protocol/files/blobs.ts";
import { FULL_DISKS_METRIC } from "../../protocol/records/alerts.ts";
import { VERSION } from "../../protocol/user-agent.ts";
import { double, object, string } from "../../protocol/wire/json-document.ts";
import { clustersWithFullDisk } from "../../runtime/full-disks.ts";
import { type EdgeAnswer, type EdgeContext, type Route, readOnly } from "../context.ts";
import { targetOf } from "../target.ts";
import { uploadMetrics } from "./blobs.ts";
import { longAnswer, notServed, readShort, setLoggingLevel } from "./master-api.ts";

export const documentRoutes = {
  "/health/*": readOnly("GET, HEAD", health),
  "/redirect/*": redirect,
  "/state/*": document("/state"),
  "/state-summary/*": document("/state-summary"),
  "/slaves/*": document("/slaves"),
  "/frameworks/*": document("/frameworks"),
  "/tasks/*": document("/tasks"),
  "/roles/*": document("/roles"),
  "/registrar(1)/registry/*": document("/registrar(1)/registry"),
  "/allocator/offer_constraints_debug/*": document("/allocator/offer_constraints_debug"),
  "/flags/*": readOnly("GET, HEAD", document("/flags")),
  "/system/stats.json/*": document("/system/stats.json"),
  "/metrics/snapshot/*": (context) => {
    const refused = checkTimeout(context.req.query());
    if (refused) return asLine(refused);
    const prefixes = context.req.query("prefix")?.split(",");
    return prefixes ? someMetrics(context, prefixes) : document("/metrics/snapshot")(context);
  },
  // The master is the only actor, and it has no queue.
  "/__processes__/*": () => answerOf("application/json", '[{"id":"master","events":[]}]'),
  "/logging/toggle/*": toggleLogging,
  "/files/debug/*": ({ req }) => documentAnswer("{}", req.query()),
  "/files/browse/*": missingFile({}),
  "/files/download/*": missingFile({}),
  "/files/read/*": missingFile({
    offset: "a whole number, 0 or more, or -1 to get the file's size",
    length: "a whole number, 0 or more",
  }),
  "/profiler/start/*": edgeErrors.NO_PROFILER,
  "/profiler/stop/*": edgeErrors.NO_PROFILER,
  "/memory-profiler/start/*": edgeErrors.NO_PROFILER,
  "/memory-profiler/stop/*": edgeErrors.NO_PROFILER,
  "/memory-profiler/statistics/*": edgeErrors.NO_PROFILER,
  "/memory-profiler/state/*": edgeErrors.NO_PROFILER,
  "/memory-profiler/download/*": edgeErrors.NO_PROFILER,
} satisfies Record<string, Route>;

/** Needs no credentials, so the edge answers: strangers must not reach a master. */
export function versionRoute({ version, ...build }: VersionFacts): Route {
  const json = object({
    build_date: string(build.build_date),
    build_time: double(build.build_time),
    build_user: string(build.build_user),
    git_sha: build.git_sha === undefined ? undefined : string(build.git_sha),
    rimrock_version: string(VERSION),
    version: string(version),
  });
  return ({ req }) => checkCallback(req.query()) ?? documentAnswer(json, req.query());
}

function document(path: DocumentPath): Route {
  return async (context) => {
    // RPC cannot send an object without a prototype, so copy it.
    const query = { ...context.req.query() };
    const refused = checkCallback(query);
    if (refused !== undefined) return refused;
    const { cluster, principal } = context.var;
    const read = await cluster.master.document(principal, path, query);
    if ("document" in read) {
      context.set("readAt", read.cursor);
      return documentAnswer(read.document, query);
    }
    const answer = longAnswer(read);
    if (query.jsonp === undefined || !(answer instanceof Response && answer.ok)) return answer;
    const wrap = new TransformStream<Uint8Array, Uint8Array>({
      start: (controller) => controller.enqueue(bytesOf(`${query.jsonp}(`)),
      flush: (controller) => controller.enqueue(bytesOf(")")),
    });
    const headers = { "Content-Type": "text/javascript" };
    return new Response(answer.body?.pipeThrough(wrap), { headers });
  };
}

/** The whole snapshot has 5 kB for each framework, too much for a page that repeats the read. */
async function someMetrics(context: EdgeContext, prefixes: readonly string[]): Promise<EdgeAnswer> {
  const { cluster, principal } = context.var;
  const read = await cluster.master.document(principal, "/metrics/snapshot", {});
  const pick = async (json: string): Promise<Answer> => {
    const own = JSON.parse(json);
    // The master does not know the store of uploads. On a full disk, that would fail the response.
    const asksStore = prefixes.includes(UPLOAD_METRICS) && !own[FULL_DISKS_METRIC];
    const uploads = asksStore ? await uploadMetrics(context) : [];
    const wanted = [...Object.entries(own), ...uploads].filter(([name]) =>
      prefixes.some((prefix) => name.startsWith(prefix)),
    );
    return answerOf("application/json", JSON.stringify(Object.fromEntries(wanted)));
  };
  if ("document" in read) return pick(read.document);
  const answer = longAnswer(read);
  return answer instanceof Response && answer.ok ? pick(await answer.text()) : answer;
}

async function health(context: EdgeContext): Promise<Answer> {
  const { cluster, entry } = context.var;
  if (!clustersWithFullDisk.has(entry.id)) return DONE;
  // This throws while the master itself cannot write.
  const full = await cluster.master.fullDisks().catch((error: unknown) => {
    if (error instanceof ObjectOlder) return [];
    throw error;
  });
  if (full.length > 0) return edgeErrors.DISK_FULL();
  clustersWithFullDisk.delete(entry.id);
  return DONE;
}

/** This master is always the leader. The location keeps the client's scheme. */
function redirect({ req }: EdgeContext): Answer {
  if (req.path !== "/redirect") return edgeErrors.NOT_FOUND(req.path);
  // Echo the host unparsed: `URL` would throw on a port above 65535, for example.
  const [, , host = ""] = req.url.split("/");
  return { status: 307, headers: { Location: `//${host}${targetOf(req.url).prefix}` }, body: "" };
}

async function toggleLogging(context: EdgeContext): Promise<Answer> {
  const toggle = readLoggingToggle(context.req.query());
  if (!toggle.ok) return toggle.error;
  if (toggle.value !== undefined) return setLoggingLevel(context, toggle.value);
  const read = await readShort(context, { type: "GET_LOGGING_LEVEL" });
  if (!read.ok) return read.error;
  const current = read.value.get_logging_level;
  return current ? answerOf(PLAIN_TEXT, `${current.level}\n`) : notServed("GET_LOGGING_LEVEL");
}

/** `numbers` maps each numeric parameter to its description. All of them accept -1. */
function missingFile(numbers: Readonly<Record<string, string>>): Route {
  return ({ req }) => {
    const query = req.query();
    if (query.path === undefined)
      return requestErrors.PARAMETER_MISSING("path", "specify the file's path");
    for (const [name, wanted] of Object.entries(numbers)) {
      const text = query[name];
      if (text === undefined || (/^-?\d+$/.test(text) && Number(text) >= -1)) continue;
      return asLine(requestErrors.PARAMETER_INVALID(name, { text, wanted }));
    }
    return edgeErrors.FILE_NOT_FOUND();
  };
}
