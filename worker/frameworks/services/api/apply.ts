/** The one way from a change to its deployment: authorize, check the fit, describe, command. */

import { defaultRoleOf } from "../../../api/authorizer.ts";
import { truth } from "../../../api/parameters.ts";
import type { Changed, ChangeParameters } from "../../../protocol/services/answers.ts";
import { formatCount } from "../../../std/readable.ts";
import { refuse } from "../../route.ts";
import type { ChangeRequest } from "../core/commands.ts";
import { type ChangePlan, planChange } from "../core/deploying/plan.ts";
import { resumedCount } from "../core/facts/renames.ts";
import { groupOf, lockOf, seesScopes, treeOf } from "../core/selectors.ts";
import { volumeWithData } from "../core/volumes/rename.ts";
import { checkFit, type Fit } from "../fit/fit.ts";
import { ROOT } from "../model/ids.ts";
import type { Reading } from "../model/tree.ts";
import { accepted, type ServicesVisit } from "./asking.ts";
import { currentDeployment } from "./deployments.ts";
import { shownPlan, wishesOf } from "./plan.ts";
import { type Routers, readRouters, ServiceUrls } from "./urls.ts";

export const CHANGE_PARAMETERS = { plan: truth, force: truth, anyway: truth };

type Asked = Omit<ChangeRequest, "force">;
type Surveyed = Fit & { readonly routers: Routers };

export function readingOf(visit: ServicesVisit): Reading {
  return {
    dialect: "RIMROCK",
    tree: treeOf(visit.state()),
    defaultRole: defaultRoleOf(visit.caller),
    clusterHost: new URL(visit.clusterUrl).hostname,
    resumedCount: (id, mounts) => resumedCount(visit.state().services.get(id), mounts),
    volumeWithData: (id, path) => volumeWithData(visit.state(), id, path),
  };
}

/** `build` runs again if another change arrives while the master is asked about its agents. */
export async function apply(
  visit: ServicesVisit,
  how: ChangeParameters,
  build: () => Asked,
): Promise<Changed> {
  const treeVersion = () => groupOf(visit.state(), ROOT)?.version;
  const [version, asked] = [treeVersion(), build()];
  const fit = await fitOf(visit, asked);
  return commit(visit, how, treeVersion() === version ? asked : build(), fit);
}

export async function fitOf(visit: ServicesVisit, asked: Asked): Promise<Surveyed> {
  const { specs } = asked.change;
  const [fit, routers] = await Promise.all([
    checkFit(visit, wishesOf(visit.state(), planned(visit, asked), asked), specs),
    readRouters(visit, specs),
  ]);
  return { ...fit, routers };
}

export function commit(
  visit: ServicesVisit,
  how: ChangeParameters,
  asked: Asked,
  fit: Surveyed,
): Changed {
  const state = visit.state();
  const { specs } = asked.change;
  const steps = planned(visit, asked);
  const plan = shownPlan(
    visit,
    steps,
    asked,
    fit,
    new ServiceUrls(visit, fit.routers, asked.change),
  );
  if (how.plan) return { plan };
  const [first, ...others] = how.anyway ? [] : plan.services.filter((it) => it.misfit?.impossible);
  if (first !== undefined) {
    const more =
      others.length > 0
        ? ` ${formatCount(others.length, "other service")} cannot run either; --plan lists them.`
        : "";
    refuse(
      422,
      `Service '${first.id}' cannot run on this cluster. ${first.misfit?.why}${more} ` +
        `To deploy it anyway and leave it waiting, use --anyway (API: anyway=true).`,
    );
  }
  const isIdle = steps.services.length + steps.groups.length + steps.removedGroups.length === 0;
  // A caller that repeats its request after a lost answer gets the deployment that it began.
  const deployment = isIdle
    ? specs.map(({ id }) => lockOf(state, id)).find((it) => it && seesScopes(visit.caller, it))
    : accepted(
        visit.command({
          type: "CHANGE",
          ...asked,
          force: how.force ?? false,
          replacesFailing: true,
        }),
      ).deployment;
  return { plan, deployment: deployment && currentDeployment(visit, deployment.id) };
}

function planned(visit: ServicesVisit, asked: Asked): ChangePlan {
  return accepted(
    planChange(visit.state(), visit.caller, { ...asked, force: false, replacesFailing: true }),
  );
}
