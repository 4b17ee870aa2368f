/** Webhooks. The edge checks and seals a URL, so that no input of the master holds one. */
import { credentialErrors } from "../../api/access-errors.ts";
import { type Answer, DONE } from "../../api/answer.ts";
import { edgeErrors } from "../../api/edge-errors.ts";
import { hookErrors } from "../../api/hook-errors.ts";
import { checkHookUrl } from "../../api/hook-reach.ts";
import { oneOf, readParameters } from "../../api/parameters.ts";
import type { Checked } from "../../api/request.ts";
import { randomHex } from "../../auth/keys.ts";
import { type HookNetwork, sendMessage } from "../../hooks/send.ts";
import { newTarget, sealTarget } from "../../hooks/target.ts";
import { REQUEST_JSON } from "../../protocol/limits.ts";
import type { AddedHook, HookAttempt, ListedHook } from "../../protocol/records/hooks.ts";
import type * as rimrock from "../../protocol/rimrock/operator.ts";
import { encodeBase64 } from "../../protocol/wire/base64.ts";
import { decodeJsonValue } from "../../protocol/wire/json.ts";
import { parseJson } from "../../protocol/wire/json-text.ts";
import { systemRuntime } from "../../runtime/runtime.ts";
import { err } from "../../std/result.ts";
import { byMethod, type EdgeContext, pathArgument, type Route, readText } from "../context.ts";
import { queriedAnswer, queryMaster } from "../query.ts";
import { changeRimrock } from "./master-api.ts";

export function hookRoute(network: HookNetwork): Route {
  return (context) => {
    const [name = "", ...rest] = pathArgument(context).split("/");
    if (name === "") return byMethod({ GET: list, POST: () => add(context, network) })(context);
    const change = (type: rimrock.CallType) => () =>
      changeRimrock(context, { type, hook: { name } });
    const methods = new Map<string, Record<string, Route>>([
      ["", { GET: () => show(context, name), DELETE: change("REMOVE_HOOK") }],
      ["enable", { POST: () => enable(context, name) }],
      ["disable", { POST: change("DISABLE_HOOK") }],
      ["test", { POST: () => test(context, network, name) }],
    ]).get(rest.join("/"));
    return methods ? byMethod(methods)(context) : edgeErrors.NOT_FOUND(context.req.path);
  };
}

async function list(context: EdgeContext): Promise<Answer> {
  const given = readParameters(context, {});
  return given.ok ? queriedAnswer(await queryMaster(context, "GET_HOOKS", undefined)) : given.error;
}

async function show(context: EdgeContext, name: string): Promise<Answer> {
  const read = await queryMaster(context, "GET_HOOKS", undefined);
  if (!read.ok) return read.error;
  const hook = read.value.found.hooks.find((each) => each.name === name);
  return hook ? uncached(hook) : hookErrors.HOOK_NOT_FOUND();
}

async function add(context: EdgeContext, { reach }: HookNetwork): Promise<Answer> {
  const asked = await readNewHook(context);
  if (!asked.ok) return asked.error;
  const { url: text, ...terms } = asked.value;
  const url = checkHookUrl(reach, text);
  if (!url.ok) return hookErrors.HOOK_INVALID({ problem: `The hook is refused: ${url.error}.` });
  const { keys, entry } = context.var;
  if (!keys.hasSecret) return credentialErrors.NO_SIGNING_KEY();
  const { origin } = url.value;
  const name = terms.name ?? `hook-${randomHex(3)}`;
  const target = newTarget(text);
  const sealed = await sealTarget({ keys, clusterId: entry.id }, name, target);
  const added = await changeRimrock(context, {
    type: "ADD_HOOK",
    add_hook: { ...terms, name, origin, sealed },
  });
  return added === DONE
    ? uncached({ name, origin, secret: `whsec_${encodeBase64(target.key)}` })
    : added;
}

/** The decoder would drop a misspelt filter, and its message may quote the URL. */
async function readNewHook(context: EdgeContext): Promise<Checked<rimrock.NewHook>> {
  const text = await readText(context);
  if (!text.ok) return text;
  const optional = ["name", "role", "framework", "agent", "task"];
  const isKnown = (field: string): boolean => ["url", "types", ...optional].includes(field);
  const parsed = parseJson(text.value, REQUEST_JSON);
  const fields = (parsed.ok && parsed.value) || {};
  const asked = decodeJsonValue("rimrock.operator.NewHook", fields);
  if (asked.ok && Object.keys(fields).every(isKnown)) return asked;
  const problem = `Send JSON like {"url":"https://…","types":["task.failed"]}. The other fields are ${optional.join(", ")}.`;
  return err(hookErrors.HOOK_INVALID({ problem }));
}

async function enable(context: EdgeContext, name: string): Promise<Answer> {
  const given = readParameters(context, { skip: oneOf(["true", "false"]) });
  if (!given.ok) return given.error;
  return await changeRimrock(context, {
    type: "ENABLE_HOOK",
    hook: { name, skip: given.value.skip === "true" },
  });
}

async function test(context: EdgeContext, network: HookNetwork, name: string): Promise<Answer> {
  const read = await queryMaster(context, "TEST_HOOK", name);
  if (!read.ok) return read.error;
  const { keys, entry } = context.var;
  const message = {
    type: "hook.test",
    id: `test_${randomHex(8)}`,
    time: new Date().toISOString(),
    text: `This is a test of the hook ${name} of the cluster ${entry.name}`,
  };
  const ports = { keys, clusterId: entry.id, network, runtime: systemRuntime };
  return uncached(await sendMessage(ports, read.value.found, message));
}

function uncached(value: AddedHook | ListedHook | HookAttempt): Answer {
  const headers = { "Content-Type": "application/json", "Cache-Control": "no-store" };
  return { status: 200, headers, body: JSON.stringify(value) };
}
