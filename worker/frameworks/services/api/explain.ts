/** Says why a service waits: for a delay of its own, or for an offer. */

import { serviceClaimId } from "../../../protocol/claim-limits.ts";
import { scalarsOf } from "../../../protocol/services/run-spec.ts";
import type { Explainer, Explanation } from "../../fit/explainer.ts";
import { homeOf, homeText } from "../core/facts/home.ts";
import { offerStatisticsOf } from "../core/facts/queue.ts";
import { isWaiting } from "../core/rows/instance-facts.ts";
import { instancesOfService } from "../core/selectors.ts";
import { pinnedText, unpinText, whyWaiting } from "../core/why.ts";
import type { ServicesVisit } from "./asking.ts";

const NO_OFFER = "Waiting for an agent with enough free resources.";

/** Without asking the master. */
export function engineWhy(visit: ServicesVisit, id: string): string | undefined {
  const state = visit.state();
  const own = whyWaiting(state, id, visit.nowMs());
  if (own !== undefined || !waitsForOffers(visit, id)) return own;
  return offerStatisticsOf(state, id).sentence ?? NO_OFFER;
}

/** Reads the state before it first awaits. */
export async function explain(
  explainer: Explainer<ServicesVisit>,
  id: string,
): Promise<Explanation> {
  const mayHaveKept = explainer.context.state().targets.get(id)?.kept !== undefined;
  const { why, obstacles } = await explainWait(explainer, id);
  const kept = why && mayHaveKept ? await explainer.keptFor(serviceClaimId(id)) : undefined;
  return { why: kept ? `${why} ${kept}` : why, obstacles };
}

async function explainWait(explainer: Explainer<ServicesVisit>, id: string): Promise<Explanation> {
  const visit = explainer.context;
  const state = visit.state();
  const spec = state.services.get(id)?.spec;
  const own = whyWaiting(state, id, visit.nowMs());
  if (own !== undefined || !spec || !waitsForOffers(visit, id)) return { why: own, obstacles: [] };
  const { latest, sentence = NO_OFFER } = offerStatisticsOf(state, id);
  const [home, together] = [homeOf(state, spec), homeText(state, spec)];
  const pinned = instancesOfService(state, id).find((it) => isWaiting(it) && it.site);
  const agentState = pinned?.site && (await explainer.inactiveState(pinned.site.agentId));
  if (pinned && agentState)
    return { why: pinnedText(state, pinned, agentState.toLowerCase()), obstacles: [] };
  if (together) {
    const inactive = home && (await explainer.inactiveState(home.agentId));
    const phrase = latest.find(({ site }) => site.agentId === home?.agentId)?.misfit?.phrase;
    const why = inactive
      ? `That agent is ${inactive.toLowerCase()}. ${unpinText(state, instancesOfService(state, id)[0], home.agentId)}`
      : home
        ? phrase && `That agent is ${phrase}.`
        : latest.length > 0 && sentence;
    if (why) return { why: together + why, obstacles: [] };
  }
  // Services of one role and size share a question.
  const needs = { role: spec.role, parts: [{ scalars: scalarsOf(spec) }] };
  const { why, obstacles } = await explainer.declined(needs, latest, sentence);
  return { why: await explainer.withHold(serviceClaimId(id), together + why), obstacles };
}

function waitsForOffers(visit: ServicesVisit, id: string): boolean {
  return visit.state().targets.get(id)?.queuedMs !== undefined;
}
