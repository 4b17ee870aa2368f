/** Kills instances and strays. */

import { anyText, oneOf, truth } from "../../../api/parameters.ts";
import {
  type Killed,
  type KillMode,
  killModes,
  type Stray,
} from "../../../protocol/services/answers.ts";
import { instanceName, isNamed } from "../../../protocol/services/instance-name.ts";
import { cutText } from "../../../std/cut-text.ts";
import { maySee } from "../../core/rights.ts";
import { parametersOf, refuse, required } from "../../route.ts";
import { scaleDownRequest } from "../core/deploying/plan.ts";
import { keepAdvice } from "../core/facts/restore-advice.ts";
import type { InstanceRow } from "../core/rows.ts";
import { instancesOfService } from "../core/selectors.ts";
import { lostVolumes } from "../core/volumes/shared.ts";
import { type Asking, accepted, idOf, type ServicesVisit, serviceNamed, texts } from "./asking.ts";
import { currentDeployment } from "./deployments.ts";
import { shownInstance, shownStray } from "./shapes.ts";

const PARAMETERS = {
  id: anyText,
  instance: texts,
  mode: oneOf(killModes),
  plan: truth,
  force: truth,
};

/** Kills nothing unless every name is known. */
export function kill(asking: Asking<"POST /services/kill">): Killed {
  const { env: visit } = asking;
  const { id, instance, mode = "restart", plan, force = false } = parametersOf(asking, PARAMETERS);
  const state = visit.state();
  const names = required(instance, "instance");
  const strays = seenStrays(visit).filter((it) => it.service === idOf(id) && names.includes(it.id));
  const others = names.filter((name) => !strays.some((stray) => stray.id === name));
  const rows = [...new Set(others.map((name) => instanceNamed(visit, id, name)))];
  for (const row of rows) checkMode(row, mode);
  if (mode !== "wipe" && strays.some(({ kind }) => kind === "volume" || mode !== "restart"))
    refuse(
      409,
      "An orphaned task belongs to no service instance, so it can only be killed or wiped. " +
        "An orphaned volume can only be wiped (--wipe), which deletes its data.",
    );
  const lost = mode === "replace" ? rows.flatMap((it) => lostVolumes(state, visit.caller, it)) : [];
  const recovery = (mode === "replace" || mode === "wipe" ? rows : [])
    .filter((it) => lost.length > 0 || it.reservation?.volumeIds.length)
    .flatMap((it) => keepAdvice(state, it, visit.nowMs()) ?? []);
  const found = {
    ...(recovery.length > 0 && { recovery: [...new Set(recovery)] }),
    ...(lost.length > 0 && {
      shared_volumes: [...new Set(lost.map(({ name }) => name))],
    }),
    instances: rows.map((row) => shownInstance(state, row)),
    strays,
  };
  if (plan) return found;
  const instanceIds = [...rows, ...strays].map((it) => it.id);
  const { deployment } = accepted(
    visit.command(
      mode === "scale"
        ? { type: "CHANGE", ...scaleDownRequest(state, instanceIds, force) }
        : { type: "KILL", instanceIds, wipe: mode !== "restart", keepsVolumes: mode === "replace" },
    ),
  );
  return { ...found, deployment: deployment && currentDeployment(visit, deployment.id) };
}

export function seenStrays(visit: ServicesVisit): readonly Stray[] {
  const { strays } = visit.state();
  const orphans = strays.rows().filter((it) => it.kind !== "TASK" || !it.isGivenUp);
  return orphans.filter(({ role }) => maySee(visit.caller, { role })).map(shownStray);
}

export function instanceNamed(
  visit: ServicesVisit,
  serviceId: string | undefined,
  name: string,
): InstanceRow {
  const { id } = serviceNamed(visit, serviceId);
  const [found, other] = instancesOfService(visit.state(), id).filter((it) => isNamed(it, name));
  if (found === undefined)
    refuse(
      404,
      `Service '${id}' has no instance '${cutText(name, 200)}'. See: rimrock service instances ${id}`,
    );
  return other
    ? refuse(
        409,
        `Instance name '${name}' is ambiguous: it matches ${found.id} and ${other.id}. Use the full ID.`,
      )
    : found;
}

function checkMode(instance: InstanceRow, mode: KillMode): void {
  const { launch, reservation, lostSinceMs, site } = instance;
  const name = instanceName(instance);
  if (mode === "restart" && launch === undefined)
    refuse(409, `Instance ${name} is not running, so there is no task to kill.`);
  if (mode === "replace" && reservation?.volumeIds.length && lostSinceMs === undefined)
    refuse(
      409,
      `Instance ${name} cannot be replaced: its volumes are on agent ${site?.hostname}, which is still reachable. ` +
        `To move the volumes, see: rimrock volume move --help`,
    );
}
