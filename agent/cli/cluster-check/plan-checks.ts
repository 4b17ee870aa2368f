/** The checks of the limits that depend on the account's Workers plan. */
import { randomUUID } from "node:crypto";
import { CALLS_PER_EVENT, type ProbedCalls } from "../../../worker/protocol/cloudflare/probe.ts";
import { ERROR_CODE_HEADER } from "../../../worker/protocol/trace.ts";
import { defined } from "../../../worker/std/assert.ts";
import { refusalIn } from "./address-checks.ts";
import {
  type Check,
  type Finding,
  failed,
  ok,
  probe,
  REPORT_BUG,
  skipped,
  warning,
} from "./check.ts";
import { send } from "./requests.ts";

const DEPLOY_AGAIN = "If the account has changed its plan, deploy again with: npm run deploy";
const NOT_HOSTED = "the control plane does not run on Cloudflare";
/** Cloudflare tolerates a request that exceeds its CPU time now and then. */
const CPU_ROUNDS = 3;

/** No call reports the plan, but the Free plan allows an event fewer calls. */
export const planCheck: Check = {
  name: "plan",
  remedy: REPORT_BUG,
  async run(scene) {
    const { edge } = await probe(scene, { step: "objects" });
    const { plan, version } = defined(edge, "the probe describes the edge");
    if (plan !== "free" && version === undefined) return skipped(NOT_HOSTED);
    const calls = defined((await probe(scene, { step: "calls" })).calls, "the probe has counted");
    if (calls.error !== undefined) {
      if (plan === "free" || !calls.isRecognized) return judge(calls);
      const text = `RIMROCK_PLAN is paid, but an event may make only ${calls.arrived} calls, as on the Free plan`;
      return failed(text, DEPLOY_AGAIN);
    }
    const text = `an event may make more than the Free plan's ${CALLS_PER_EVENT.free} calls`;
    return plan === "free" ? warning(`RIMROCK_PLAN is free, but ${text}`, DEPLOY_AGAIN) : ok(text);
  },
};

export const ownAddressCheck: Check = {
  name: "own address",
  remedy:
    "Let /ping pass access proxies and firewalls, or tasks may be lost at a daily or spending limit.",
  async run(scene) {
    const { edge } = await probe(scene, { step: "objects" });
    const isFree = edge?.plan === "free";
    if (!isFree && edge?.version === undefined) return skipped(NOT_HOSTED);
    const { roundTrips: [trip] = [] } = await probe(scene, { step: "own-address" });
    const { error } = defined(trip, "the probe has made its request");
    const text = "the control plane's request for its own /ping";
    if (!error) return ok(`${text} arrives`);
    // A paid account has a spending limit only if its owner has set one.
    return (isFree ? failed : warning)(`${text} failed: ${error}`, this.remedy);
  },
};

export const callsCheck: Check = {
  name: "calls per event",
  remedy: REPORT_BUG,
  async run(scene) {
    const { calls } = await probe(scene, { step: "all-calls" });
    return calls ? judge(calls) : skipped("on the Free plan, the check 'plan' measures this");
  },
};

function judge({ arrived, needed, error, isRecognized }: ProbedCalls): Finding {
  if (error === undefined) return ok(`no limit within ${arrived} calls of one event`);
  const text = `an event may make ${arrived} calls, and Rimrock needs ${needed}`;
  if (!isRecognized)
    return failed(
      `${text}; Rimrock would not repeat a call after this error: ${error}`,
      REPORT_BUG,
    );
  return arrived >= needed ? ok(text) : failed(text, DEPLOY_AGAIN);
}

export const cpuCheck: Check = {
  name: "CPU time",
  remedy: "If the Worker exceeded its limits, choose the Workers Paid plan, and report a bug.",
  async run(scene) {
    const problems = new Set<string>();
    const note = async (what: string, response: Response): Promise<boolean> => {
      if (response.ok) await response.arrayBuffer();
      else problems.add(`${what} got ${await refusalIn(response)}`);
      return response.ok;
    };
    let tested = "the install script, OpenAPI and a login with a password";
    for (let round = 1; round <= CPU_ROUNDS; round++) {
      await note("the install script", await send(scene, { path: "/agent/install" }));
      await note("OpenAPI", await send(scene, { path: "/openapi.json" }));
      // A new password each time, because the Worker remembers those that it has verified.
      const login = { principal: `check-${round}`, secret: randomUUID() };
      const body = JSON.stringify({ credentials: [login] });
      const stored = await send(scene, { path: "/credentials", body });
      if (stored.headers.get(ERROR_CODE_HEADER) === "NO_SIGNING_KEY") {
        await stored.body?.cancel();
        tested = "the install script and OpenAPI";
      } else if (await note("setting a password", stored)) {
        const user = { ...scene, transport: scene.transportAs(login) };
        await note("a login with a password", await send(user, { path: "/whoami" }));
      }
    }
    if (problems.size > 0) return failed([...problems].join("; "), this.remedy);
    return ok(`${tested} responded ${CPU_ROUNDS} times each`);
  },
};
