/** The edge's side of the probes in a scratch cluster's objects. */

import { builtInNames } from "../api/built-ins.ts";
import { isFreePlan } from "../config/config.ts";
import type { ObjectStep, ProbeObjects } from "../ports/probe.ts";
import {
  CALLS_PER_EVENT,
  type ProbedObject,
  type ProbeResult,
} from "../protocol/cloudflare/probe.ts";
import { defined } from "../std/assert.ts";
import { DEPTH_FROM_EDGE, DEPTH_MAX } from "./call-depth.ts";
import type { Env } from "./env.ts";
import {
  CALLS_AT_ONCE,
  callProbe,
  continueChain,
  descend,
  EVICTED,
  isolateId,
  objectName,
  type ProbeCall,
  type ProbedKind,
} from "./probe.ts";
import { reach } from "./stubs.ts";

const KINDS: readonly ProbedKind[] = ["master", "relay", ...builtInNames, "directory"];
const SAMPLES = 5;
/** Leads to the depth at which an object waits for an event before it calls again. */
const DESCENT = DEPTH_MAX - DEPTH_FROM_EDGE;

export function probeObjects(env: Env): ProbeObjects {
  return (clusterId, { step, alarm_seconds = 0 }) => {
    const master = (call: ProbeCall) => callProbe(env, { clusterId, kind: "master" }, call);
    const describe = async (kind: ProbedKind): Promise<ProbedObject> => {
      const call = { type: "DESCRIBE", kind, name: objectName(clusterId, kind) } as const;
      const { object } = await callProbe(env, { clusterId, kind }, call);
      return defined(object, "an object describes itself");
    };
    const countCalls = async (limit: number): Promise<ProbeResult> => {
      const call = { type: "CALLS", count: limit + CALLS_AT_ONCE } as const;
      return { calls: (await callProbe(env, { clusterId, kind: "jobs" }, call)).calls };
    };
    const steps: { readonly [S in ObjectStep]: () => Promise<ProbeResult> } = {
      objects: async () => ({
        edge: {
          isolate: isolateId(),
          version: env.RIMROCK_VERSION?.id,
          location: env.RIMROCK_LOCATION || undefined,
          plan: env.RIMROCK_PLAN || undefined,
          jurisdiction: env.RIMROCK_JURISDICTION || undefined,
        },
        objects: await Promise.all(KINDS.map(describe)),
      }),
      relay: async () => ({ objects: [await describe("relay")] }),
      times: async () => ({
        times: {
          callMs: await medianMs(() => describe("master")),
          commitMs: await medianMs(() => master({ type: "COMMIT" })),
        },
      }),
      chain: async () => ({ chain: (await continueChain(env, clusterId, 0)).chain }),
      "chain-from-alarm": async () => ({
        chain: (await descend(env, clusterId, { left: DESCENT, event: "alarm" })).chain,
      }),
      "chain-from-frame": async () => ({
        chain: (await descend(env, clusterId, { left: DESCENT, event: "frame" })).chain,
      }),
      "second-alarm": async () => {
        const call = { type: "SECOND_ALARM" } as const;
        const { secondAlarmMs } = await callProbe(env, { clusterId, kind: "services" }, call);
        return { secondAlarmMs };
      },
      calls: () => countCalls(CALLS_PER_EVENT.free),
      "all-calls": async () => (isFreePlan(env) ? {} : await countCalls(CALLS_PER_EVENT.paid)),
      // Hashing the agent takes more CPU time than the Free plan gives the edge.
      assets: async () => ({ assets: (await master({ type: "ASSETS" })).assets }),
      evict: async () => {
        await master({ type: "EVICT", alarmAfterMs: alarm_seconds * 1_000 }).catch((error) => {
          // The master ends itself, which fails the call.
          if (!String(error).includes(EVICTED)) throw error;
        });
        return {};
      },
      "wake-up": async () => ({ wakeUp: (await master({ type: "WAKE_UP" })).wakeUp }),
    };
    return reach("probe", steps[step]);
  };
}

/** The platform's clock advances while a call is under way. */
async function medianMs(call: () => Promise<unknown>): Promise<number> {
  const samples: number[] = [];
  while (samples.length < SAMPLES) {
    const startMs = performance.now();
    await call();
    samples.push(performance.now() - startMs);
  }
  return samples.sort((a, b) => a - b)[SAMPLES >> 1] ?? 0;
}
