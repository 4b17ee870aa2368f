/** `POST /services/run`. */

import { anyText } from "../../../api/parameters.ts";
import { serviceClaimId } from "../../../protocol/claim-limits.ts";
import type { OneOff } from "../../../protocol/services/one-off.ts";
import { bodyOf, parametersOf, refuse, valid } from "../../route.ts";
import { parse } from "../../task/schema.ts";
import { exclusiveNames } from "../core/facts/shared-volumes.ts";
import { instancesOfService } from "../core/selectors.ts";
import { checkFit } from "../fit/fit.ts";
import { changeSpecs } from "../model/changes.ts";
import { taskName } from "../model/launch.ts";
import { oneOffOf, oneOffSchema } from "../model/one-off.ts";
import { readingOf } from "./apply.ts";
import { type Asking, accepted, serviceNamed } from "./asking.ts";

export async function runOneOff(asking: Asking<"POST /services/run">): Promise<OneOff> {
  const { env: visit } = asking;
  const { id } = parametersOf(asking, { id: anyText });
  const asked = valid(parse(oneOffSchema, await bodyOf(asking), "RIMROCK"));
  const { id: serviceId, spec: stored } = serviceNamed(visit, id);
  const subject = `Cannot run a one-off task of '${serviceId}'`;
  const [volume] = exclusiveNames(stored);
  const isSecond =
    !(asked.command?.length || asked.entrypoint || asked.image) &&
    instancesOfService(visit.state(), serviceId).some(({ launch }) => launch);
  if (volume !== undefined && isSecond)
    refuse(
      422,
      `${subject}: without a command, it would be a second instance on the shared volume '${volume}'. ` +
        `Give a command, stop the service first, or use: rimrock exec ${serviceId} -- COMMAND`,
    );
  const made = oneOffOf(stored, `${serviceId}.run-${crypto.randomUUID().slice(0, 8)}`, asked);
  if (!made.ok) refuse(422, `${subject}: ${made.error}.`);
  const spec = made.value;
  valid(changeSpecs([spec], readingOf(visit)));
  const misfit = (await checkFit(visit, [{ spec, restarts: false, lenders: [] }])).misfits.get(
    spec.id,
  );
  if (misfit?.impossible) refuse(422, `${subject}. ${misfit.why}`);
  accepted(visit.command({ type: "START_ONE_OFF", serviceId, spec }));
  return { task_name: taskName(spec.id), claim_id: serviceClaimId(spec.id), misfit };
}
