/** The checks of the platform that runs the control plane, and of the services that it calls. */
import type { ProbedChain, ProbedObject } from "../../../worker/protocol/cloudflare/probe.ts";
import { systemRuntime, within } from "../../../worker/runtime/runtime.ts";
import { defined } from "../../../worker/std/assert.ts";
import { formatCount, formatNumber, formatSpan } from "../../../worker/std/readable.ts";
import {
  type Check,
  type Finding,
  failed,
  ok,
  orSkipIfOlder,
  probe,
  REPORT_BUG,
  type Scene,
  skipped,
  timeText,
  warning,
} from "./check.ts";

/** Objects keep their chains to 6 calls (depth 7), and a call to the directory may follow. */
const CALLS_NEEDED = 7;
/** An event that resets the depth allows about as many calls as a new request; else 6 fewer. */
const RESET_TOLERANCE = 2;
const SLOW_CALL_MS = 250;
const SLOW_COMMIT_MS = 250;
const SLOW_ALARM_MS = 2_000;
const FRAME_EVERY_MS = 100;
/** A cluster of 2,000 nodes should cost less. */
const USUAL_DOLLARS_MAX = 50;

export const placeCheck: Check = {
  name: "location",
  remedy: REPORT_BUG,
  async run(scene) {
    const { edge, objects = [] } = await probe(scene, { step: "objects" });
    const { version, location, jurisdiction } = defined(edge, "the probe describes the edge");
    const outside = objects.filter((one) => jurisdiction && one.jurisdiction !== jurisdiction);
    if (outside.length > 0)
      return failed(`outside the jurisdiction ${jurisdiction}: ${kindsOf(outside)}`, REPORT_BUG);
    if (jurisdiction) return ok(`all objects are in the jurisdiction ${jurisdiction}`);
    if (location) return ok(`objects are created in or near ${location}`);
    if (version === undefined) return skipped("the control plane does not run on Cloudflare");
    return warning(
      "no location is set, so each object is created near its first caller",
      "Set RIMROCK_LOCATION before you create more clusters. Existing objects stay where they are.",
    );
  },
};

export const namesCheck: Check = {
  name: "objects",
  remedy: REPORT_BUG,
  async run(scene) {
    const { edge, objects = [] } = await probe(scene, { step: "objects" });
    // The directory may have been woken by anything, and has no use for its name.
    const nameless = objects.filter(({ kind, knowsName }) => !knowsName && kind !== "directory");
    if (nameless.length > 0)
      return failed(`these do not know their names: ${kindsOf(nameless)}`, REPORT_BUG);
    const older = objects.filter(({ version }) => version !== edge?.version);
    if (older.length === 0) return ok("all know their names, and run the Worker's version");
    return warning(
      `these run another version than the Worker: ${kindsOf(older)}`,
      "This is normal for five minutes after an upgrade. Run the check again then.",
    );
  },
};

export const isolatesCheck: Check = {
  name: "isolates",
  remedy: REPORT_BUG,
  async run(scene) {
    const { edge, objects = [] } = await probe(scene, { step: "objects" });
    const groups = new Map<string | undefined, string[]>([[edge?.isolate, ["Worker"]]]);
    for (const { isolate, kind } of objects)
      groups.set(isolate, [...(groups.get(isolate) ?? []), kind]);
    // Either is fine: one memory budget covers whatever shares an isolate.
    const shared = [...groups.values()].filter((kinds) => kinds.length > 1);
    if (shared.length === 0) return ok("each object has its own memory");
    return ok(`sharing memory: ${shared.map((kinds) => kinds.join(" + ")).join("; ")}`);
  },
};

const SET_STRICT =
  "Anyone with a framework token can run tasks as root. Run: rimrock isolation set strict";

export const isolationCheck: Check = {
  name: "isolation mode",
  remedy: REPORT_BUG,
  async run({ operator, live, signal }) {
    const stored = await orSkipIfOlder(live.operator.isolation.get({ signal }));
    // The scratch cluster is new, so it has the mode that was chosen for the deployment.
    const chosen = await operator.isolation.get({ signal });
    if (!stored.is_set)
      return chosen.is_set && chosen.mode === "strict"
        ? failed("the deployment chose strict, but your cluster has no mode", SET_STRICT)
        : warning("your cluster has no mode", SET_STRICT);
    if (stored.mode === "strict" || chosen.mode !== "strict") return ok(stored.mode);
    return warning(`the deployment chose strict, but your cluster is ${stored.mode}`, SET_STRICT);
  },
};

export const timesCheck: Check = {
  name: "call and commit",
  remedy: REPORT_BUG,
  async run(scene) {
    const { times } = await probe(scene, { step: "times" });
    const { callMs, commitMs } = defined(times, "the probe has measured");
    const text = `a call to the master takes ${timeText(callMs)}, with a commit ${timeText(commitMs)}`;
    if (callMs > SLOW_CALL_MS)
      return warning(text, "The master is far away or busy. Run frameworks near its location.");
    if (commitMs - callMs > SLOW_COMMIT_MS)
      return warning(text, "Every change waits for a commit. Check the disk, or the platform.");
    return ok(text);
  },
};

export const depthCheck: Check = {
  name: "call depth",
  remedy: REPORT_BUG,
  async run(scene) {
    const { calls, error } = await chainFromRequest(scene);
    if (error === undefined) return ok(`no limit within a chain of ${calls} calls`);
    const text = `a chain ends after ${calls} calls, and Rimrock needs ${CALLS_NEEDED}`;
    return calls >= CALLS_NEEDED ? ok(text) : failed(`${text}: ${error}`, REPORT_BUG);
  },
};

export const alarmResetCheck: Check = {
  name: "depth after alarm",
  remedy: REPORT_BUG,
  run: (scene) =>
    judgeReset(
      scene,
      "an alarm",
      async () => (await probe(scene, { step: "chain-from-alarm" })).chain,
    ),
};

export const secondAlarmCheck: Check = {
  name: "alarm in an alarm",
  remedy: `Busy clusters will stall. ${REPORT_BUG}`,
  async run(scene) {
    const { secondAlarmMs } = await probe(scene, { step: "second-alarm" });
    if (secondAlarmMs === undefined)
      return failed("an alarm that was set during an alarm did not fire", this.remedy);
    const text = `an alarm that was set during an alarm fired after ${timeText(secondAlarmMs)}`;
    return secondAlarmMs > SLOW_ALARM_MS ? warning(text, this.remedy) : ok(text);
  },
};

export const frameResetCheck: Check = {
  name: "depth after frame",
  remedy: REPORT_BUG,
  async run(scene) {
    const agent = await scene.agent();
    await within(systemRuntime, scene.waits.heldMs, agent.openSocket());
    if (!agent.hasSocket) return skipped("no WebSocket could be opened");
    return await judgeReset(scene, "a WebSocket frame", async () => {
      const frames = setInterval(() => agent.sendFrame(), FRAME_EVERY_MS);
      const probed = probe(scene, { step: "chain-from-frame" });
      return (await probed.finally(() => clearInterval(frames))).chain;
    });
  },
};

async function chainFromRequest(scene: Scene): Promise<ProbedChain> {
  return defined((await probe(scene, { step: "chain" })).chain, "the probe has made a chain");
}

async function judgeReset(
  scene: Scene,
  event: string,
  chainFromEvent: () => Promise<ProbedChain | undefined>,
): Promise<Finding> {
  const usual = await chainFromRequest(scene);
  if (usual.calls < CALLS_NEEDED) return skipped("chains of calls end too early to test this");
  const chain = await chainFromEvent();
  if (chain === undefined) return failed(`${event} did not reach its object`, REPORT_BUG);
  if (chain.error === undefined && usual.error === undefined)
    return skipped("there is no depth limit to reset");
  const text = `${chain.calls} calls can follow ${event}, and ${usual.calls} a request`;
  return chain.calls >= usual.calls - RESET_TOLERANCE
    ? ok(text)
    : failed(`only ${text}, so busy clusters will stall`, REPORT_BUG);
}

export const roundTripChecks: readonly Check[] = [
  roundTripCheck("database", {
    none: "no history database is configured",
    remedy: "Check DATABASE_URL and the database's quota, and run: rimrock database migrate",
  }),
  roundTripCheck("bucket", {
    none: "no output bucket is configured",
    remedy: "Check RIMROCK_OUTPUT_BUCKET, and that RIMROCK_OUTPUT_KEY may read and write there.",
  }),
  roundTripCheck("issuers", {
    none: "no identity provider is configured",
    remedy: "Its users cannot sign in. Check its URL with: rimrock issuer list",
  }),
];

function roundTripCheck(
  step: "database" | "bucket" | "issuers",
  { none, remedy }: { readonly none: string; readonly remedy: string },
): Check {
  const label = (name: string): string => (name === step ? "" : `${name}: `);
  return {
    name: step,
    remedy,
    async run(scene) {
      const { roundTrips = [] } = await probe(scene, { step });
      if (roundTrips.length === 0) return skipped(none);
      const errors = roundTrips.flatMap(({ name, error }) => (error ? [label(name) + error] : []));
      if (errors.length > 0) return failed(errors.join("; "), remedy);
      const times = roundTrips.map(({ name, ms }) => label(name) + timeText(ms));
      return ok(`${formatCount(times.length, "round trip")}: ${times.join(", ")}`);
    },
  };
}

export const billCheck: Check = {
  name: "monthly bill",
  remedy: "For details, run: rimrock cost",
  async run({ live, signal }) {
    const report = await orSkipIfOlder(live.operator.records.cost({ signal }));
    if (report.free_plan_today) return skipped("the Free plan has none; see: rimrock cost");
    const { bill, counted, causes, warnings, since, until } = report;
    const periodMs = Math.max(Date.parse(until) - Date.parse(since), 1_000);
    const perMinute = (count: number): string => formatNumber((count * 60_000) / periodMs);
    const text =
      `$${bill.dollars.toFixed(2)} at Cloudflare, from ${perMinute(counted.worker_requests)} ` +
      `Worker and ${perMinute(counted.object_requests)} object requests a minute over ` +
      `${formatSpan(periodMs)}${warnings.length > 0 ? "; uncertain, see: rimrock cost" : ""}`;
    const [largest] = causes;
    if (bill.dollars <= USUAL_DOLLARS_MAX || largest === undefined) return ok(text);
    return warning(`${text}; largest cause: ${largest.description}`, largest.remedy);
  },
};

function kindsOf(objects: readonly ProbedObject[]): string {
  return objects.map(({ kind }) => kind).join(", ");
}
