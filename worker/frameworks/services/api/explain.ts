/** Says why a service waits: for a delay of its own, or for an offer. */

import { serviceClaimId } from "../../../protocol/claim-limits.ts";
import { shortId } from "../../../protocol/ids.ts";
import { scalarsOf } from "../../../protocol/services/run-spec.ts";
import type { Site } from "../../../sdk/placement/site.ts";
import { withFirstLine } from "../../../std/first-line.ts";
import type { Explainer, Explanation } from "../../fit/explainer.ts";
import { homeOf, homeText } from "../core/facts/home.ts";
import { offerStatisticsOf } from "../core/facts/queue.ts";
import { memberAhead, replicasOf } from "../core/lifecycle/replicas.ts";
import { hasVolumes, isWaiting } from "../core/rows/instance-facts.ts";
import type { InstanceRow } from "../core/rows.ts";
import { instancesOfService } from "../core/selectors.ts";
import { crashLine, pinnedText, unpinText, whyWaiting } from "../core/why.ts";
import type { ServicesVisit } from "./asking.ts";
import { stateOf } from "./shapes.ts";

const NO_OFFER = "Waiting for an agent with enough free resources.";

/** Without asking the master. */
export function engineWhy(visit: ServicesVisit, id: string): string | undefined {
  const state = visit.state();
  const own = whyWaiting(state, id, visit.nowMs());
  if (own !== undefined || !waitsForOffers(visit, id)) return own;
  return offerStatisticsOf(state, id).sentence ?? NO_OFFER;
}

/** Explains the service, or one pending instance. Reads the state before it first awaits. */
export async function explain(
  explainer: Explainer<ServicesVisit>,
  id: string,
  instance?: InstanceRow,
): Promise<Explanation> {
  const state = explainer.context.state();
  const mayHaveKept = state.targets.get(id)?.kept !== undefined;
  const nowMs = explainer.context.nowMs();
  const crash = crashLine(state, id, nowMs, stateOf(state, id, nowMs));
  const { why, obstacles } = await explainWait(explainer, id, instance);
  const kept = why && mayHaveKept ? await explainer.keptFor(serviceClaimId(id)) : undefined;
  return { why: withFirstLine(crash, kept ? `${why} ${kept}` : why) || undefined, obstacles };
}

async function explainWait(
  explainer: Explainer<ServicesVisit>,
  id: string,
  instance: InstanceRow | undefined,
): Promise<Explanation> {
  const visit = explainer.context;
  const state = visit.state();
  const spec = state.services.get(id)?.spec;
  const own = whyWaiting(state, id, visit.nowMs());
  if (own !== undefined || !spec || !waitsForOffers(visit, id)) return { why: own, obstacles: [] };
  const { latest, sentence = NO_OFFER } = offerStatisticsOf(state, id);
  const [home, together] = [homeOf(state, spec), homeText(state, spec)];
  const replicas = replicasOf(state, id, visit.nowMs());
  // A member that waits for another one does not wait for its own agent.
  const pinned = (instance ? [instance] : instancesOfService(state, id)).find(
    (it) => isWaiting(it) && it.site && !memberAhead(replicas, it),
  );
  const agentState = pinned?.site && (await explainer.inactiveState(pinned.site.agentId));
  if (pinned?.site && agentState) {
    const tie = hasVolumes(pinned) ? "with its volume" : "as before";
    const details = pinnedText(state, pinned, agentState.toLowerCase());
    return {
      why: withFirstLine(inactiveLine(pinned.site, tie, agentState), details),
      obstacles: [],
    };
  }
  const phraseOf = (agentId: string | undefined): string | undefined =>
    latest.find(({ site }) => site.agentId === agentId)?.misfit?.phrase;
  if (together) {
    const inactive = home && (await explainer.inactiveState(home.agentId));
    const phrase = phraseOf(home?.agentId);
    const why = inactive
      ? `That agent is ${inactive.toLowerCase()}. ${unpinText(state, instancesOfService(state, id)[0], home.agentId)}`
      : home
        ? phrase && `That agent is ${phrase}.`
        : latest.length > 0 && sentence;
    const line = home
      ? inactive
        ? inactiveLine(home, "with its project", inactive)
        : tiedLine(home.hostname, "with its project", phrase)
      : "No agent can take all the services that must run with it; free one, or add one.";
    if (why) return { why: withFirstLine(line, together + why), obstacles: [] };
  }
  // Services of one role and size share a question.
  const needs = { role: spec.role, parts: [{ scalars: scalarsOf(spec) }] };
  const { line, details, obstacles } = await explainer.declined(needs, latest, sentence);
  const why = await explainer.withHold(serviceClaimId(id), { line, details: together + details });
  const site = pinned && hasVolumes(pinned) && line?.cause === "FULL" ? pinned.site : undefined;
  const tied = site && tiedLine(site.hostname, "with its volume", phraseOf(site.agentId));
  return { why: withFirstLine(tied, why), obstacles };
}

/** `phrase` completes "The agent is …". An agent that makes no offers is full. */
function tiedLine(hostname: string, tie: string, phrase = "full"): string {
  return `It must run ${tie} on agent ${hostname}, which is ${phrase}.`;
}

function inactiveLine(
  site: Pick<Site, "agentId" | "hostname">,
  tie: string,
  state: string,
): string {
  const step = `move it, or run "rimrock agent reactivate ${shortId(site.agentId)}"`;
  return tiedLine(site.hostname, tie, `${state.toLowerCase()}; ${step}`);
}

function waitsForOffers(visit: ServicesVisit, id: string): boolean {
  return visit.state().targets.get(id)?.queuedMs !== undefined;
}
