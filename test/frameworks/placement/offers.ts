import type * as mesos from "../../../worker/protocol/v1/mesos.ts";
import { renderResources } from "../../../worker/resources/render.ts";
import { parseAttributesText, parseResourcesText } from "../../../worker/resources/text.ts";
import {
  CONSTRAINT_OPERATORS,
  type Constraint,
  type Needs,
} from "../../../worker/sdk/placement/needs.ts";
import { OfferPool } from "../../../worker/sdk/placement/offer-pool.ts";
import type { Claim, Placement, Wish } from "../../../worker/sdk/placement/placer.ts";
import { Rejections } from "../../../worker/sdk/placement/reasons.ts";
import { Spread } from "../../../worker/sdk/placement/spread.ts";
import { assert } from "../../../worker/std/assert.ts";
import { prng } from "../../../worker/std/prng.ts";

export const SMALL: Needs = { role: "web", parts: [{ scalars: { cpus: 1, mem: 10 } }] };

export function resources(text: string, refinedReservations = true): mesos.Resource[] {
  const parsed = parseResourcesText(text);
  assert(parsed.ok, `${text} names resources`);
  return renderResources(parsed.value, { allocationRole: "web", refinedReservations });
}

export function offer(
  hostname: string,
  attributes = "",
  more: Partial<mesos.Offer> = {},
): mesos.Offer {
  const parsed = parseAttributesText(attributes);
  assert(parsed.ok, `${attributes} names attributes`);
  return {
    id: { value: `offer-${hostname}` },
    framework_id: { value: "F" },
    agent_id: { value: hostname },
    hostname,
    allocation_info: { role: "web" },
    attributes: parsed.value,
    resources: resources("cpus:1000;mem:100000;disk:1000;ports:[31000-31009]"),
    ...more,
  };
}

export function constraint(text: string): Constraint {
  const [field = "", name, value] = text.split(" ");
  return { field, operator: CONSTRAINT_OPERATORS.find((it) => it === name) ?? "HAS", value };
}

export function poolOf(offers: readonly mesos.Offer[]): OfferPool {
  return new OfferPool(offers, {
    nowMs: 0,
    random: prng(1).next,
    principal: "me",
    homeRegion: "home",
  });
}

/** Places as many of the instances as fit. */
export function place(
  offers: readonly mesos.Offer[],
  needs: Partial<Needs>,
  { instances = 1, claim, ...wish }: Partial<Wish> & { claim?: Claim } = {},
) {
  const pool = poolOf(offers);
  const { spread = new Spread() } = wish;
  const rejections = new Rejections();
  const placer = pool.placer({
    ...wish,
    needs: { ...SMALL, ...needs },
    instances,
    spread,
    rejections,
  });
  const placements: Placement[] = Array.from({ length: instances }).flatMap(
    () => placer.next(claim) ?? [],
  );
  const by = (field: string) => Object.fromEntries(spread.counts(field));
  return { pool, placements, rejections, by };
}
