/** How the edge reaches the probes in a scratch cluster's objects. */
import type { ProbeQuery, ProbeResult, ProbeStep } from "../protocol/cloudflare/probe.ts";

/** The steps that the edge cannot take alone. */
export type ObjectStep = Exclude<ProbeStep, "database" | "bucket" | "issuers" | "own-address">;

export type ProbeObjects = (
  clusterId: string,
  query: ProbeQuery & { readonly step: ObjectStep },
) => Promise<ProbeResult>;
