/** Reads all definitions of a Marathon, from its API or from a saved answer. Changes nothing. */

import type { MarathonExport } from "../../../../worker/protocol/services/answers.ts";
import { SchedulerError } from "../../../../worker/sdk/error.ts";
import { MasterClient } from "../../../../worker/sdk/master-client.ts";
import { jsonOrUndefined } from "../../../../worker/std/plain-json.ts";
import { type CommandContext, fail, failUsage } from "../../toolkit/command.ts";
import { readText } from "../../toolkit/definitions/definition-file.ts";
import { fieldsOf } from "../../toolkit/list/output.ts";

const TIMEOUT_MS = 30_000;
const FILE_BYTES = 256 * 1024 * 1024;
/** These describe what runs, and can be far larger than the definition. */
const STATUS_FIELDS =
  /^(?:version|versionInfo|deployments|lastTaskFailure|readinessCheckResults|taskStats|tasks.*)$/;

export async function readMarathon(
  context: CommandContext,
  source: string,
): Promise<MarathonExport> {
  const isUrl = /^https?:\/\//i.test(source);
  const text = isUrl
    ? await download(context, source)
    : await readText(context, source, FILE_BYTES);
  const found = collect(jsonOrUndefined(text));
  return (
    found ??
    fail(
      `${isUrl ? "the response" : source} is not Marathon's JSON for /v2/groups, /v2/apps or /v2/pods`,
    )
  );
}

/** The cluster's own credentials and headers never go there. */
async function download(context: CommandContext, source: string): Promise<string> {
  const { environment, openTransport, globals } = context;
  if (!URL.canParse(source)) failUsage("Marathon's address is not a valid URL");
  const url = new URL(source);
  if (url.username)
    failUsage("set the credentials in MARATHON_USER and MARATHON_PASSWORD, not in the URL");
  const {
    MARATHON_USER: principal,
    MARATHON_PASSWORD: secret = "",
    MARATHON_TOKEN: token,
  } = environment;
  const marathon = new MasterClient({
    master: url.origin + url.pathname.replace(/\/(?:v2|ui)(?:\/.*)?$/, ""),
    transport: openTransport(globals.ca),
    callTimeoutMs: TIMEOUT_MS,
    credentials: principal ? { principal, secret } : undefined,
    headers: { Accept: "application/json", ...(token && { Authorization: `token=${token}` }) },
  });
  const text = marathon.exchange("/v2/groups", {}, (response) => response.text());
  return await text.catch((error: unknown) => {
    if (!SchedulerError.is(error)) throw error;
    const isRefused = error.status === 401 || error.status === 403;
    const advice = isRefused ? "; set MARATHON_USER and MARATHON_PASSWORD, or MARATHON_TOKEN" : "";
    return fail(
      `cannot read from Marathon: ${error.message.replace(/\s+/g, " ").slice(0, 200)}${advice}`,
    );
  });
}

function collect(answer: unknown): MarathonExport | undefined {
  const { app, ...root } = fieldsOf(Array.isArray(answer) ? { pods: answer } : answer);
  if (![app, root.apps, root.pods, root.groups].some(Boolean)) return undefined;
  const groups = [app ? { apps: [app] } : root].map(fieldsOf);
  // The loop also visits what it appends.
  for (const group of groups) groups.push(...listed(group.groups));
  return {
    services: groups
      .flatMap(({ apps, pods }) => [...listed(apps), ...listed(pods).map(definitionOf)])
      .map((service) =>
        Object.fromEntries(Object.entries(service).filter(([field]) => !STATUS_FIELDS.test(field))),
      ),
    groups: groups
      .filter(({ id = "/" }) => id !== "/")
      .map(({ id, dependencies, enforceRole }) => ({ id, dependencies, enforceRole })),
  };
}

/** A group lists the status of each pod, which holds its definition. */
function definitionOf(pod: Readonly<Record<string, unknown>>): Readonly<Record<string, unknown>> {
  return fieldsOf(pod.spec ?? pod);
}

function listed(value: unknown): readonly Readonly<Record<string, unknown>>[] {
  return Array.isArray(value) ? value.map(fieldsOf) : [];
}
