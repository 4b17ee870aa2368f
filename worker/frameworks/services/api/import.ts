/** Takes over a Marathon's definitions in one deployment, leaving out those that are refused. */

import * as v from "valibot";
import { anyText, truth } from "../../../api/parameters.ts";
import type {
  Imported,
  ImportNote,
  ImportParameters,
  MarathonExport,
} from "../../../protocol/services/answers.ts";
import { dependenciesOf, isResident, withInstances } from "../../../protocol/services/run-spec.ts";
import { cutText } from "../../../std/cut-text.ts";
import type { Result } from "../../../std/result.ts";
import { bodyOf, parametersOf, refuse } from "../../route.ts";
import { type Refusal, refusalText } from "../../task/refusal.ts";
import { REQUEST_WORK_MAX } from "../../task/request-work.ts";
import { planChange } from "../core/deploying/plan.ts";
import { errorText } from "../core/errors.ts";
import type { Fit } from "../fit/fit.ts";
import { changeApps, changeGroup, changePod } from "../model/changes.ts";
import { changeKind } from "../model/difference.ts";
import { ENTRIES_MAX } from "../model/draft.ts";
import type { Reading, TreeChange } from "../model/tree.ts";
import { specWarnings } from "../model/warnings.ts";
import { CHANGE_PARAMETERS, commit, fitOf, readingOf } from "./apply.ts";
import type { Asking, ServicesVisit } from "./asking.ts";
import { GrowingTree } from "./growing-tree.ts";

const PARAMETERS = { ...CHANGE_PARAMETERS, role: anyText, suspended: truth, replace: truth };

type Document = MarathonExport["services"][number];

export async function importMarathon(asking: Asking<"POST /services/import">): Promise<Imported> {
  const { env: visit } = asking;
  const how = parametersOf(asking, PARAMETERS);
  const found = await bodyOf(asking);
  const documents = v.array(v.looseObject({}));
  if (!v.is(v.object({ services: documents, groups: documents }), found))
    refuse(400, "The body needs 'services' and 'groups', each a list of definitions.");
  if (found.services.length + found.groups.length > ENTRIES_MAX)
    refuse(
      413,
      `One request may import at most ${ENTRIES_MAX} services and groups. Import them in batches, with --group.`,
    );
  const fit = await fitOf(visit, { change: sift(visit, found, how, new Map()).draft.change() });
  const { draft, skipped, dropped } = sift(visit, found, how, how.anyway ? new Map() : fit.misfits);
  const notes = notesOf(visit, draft, dropped);
  const { plan, deployment } = commit(visit, how, { change: draft.change() }, fit);
  // The notes have the warnings.
  const services = plan.services.map((service) => ({ ...service, warnings: undefined }));
  return { plan: { ...plan, services }, deployment, skipped, notes };
}

function sift(
  visit: ServicesVisit,
  found: MarathonExport,
  how: ImportParameters,
  misfits: Fit["misfits"],
) {
  const base = readingOf(visit);
  const draft = new GrowingTree(base.tree);
  const dropped = new Map<string, readonly string[]>();
  const reading: Reading = { ...base, dialect: "MARATHON", tree: draft, dropped };
  const skipped: ImportNote[] = [];
  const consider = (id: unknown, read: Result<TreeChange, Refusal>) => {
    if (draft.lookups > REQUEST_WORK_MAX)
      refuse(
        413,
        "These services have too many dependencies to check in one request. Import them in batches, with --group.",
      );
    const skip = (why: string) =>
      void skipped.push({ id: cutText(typeof id === "string" ? id : "?", 200), why });
    if (!read.ok) return skip(refusalText(read.error));
    const specs = read.value.specs.map((spec) => (how.suspended ? withInstances(spec, 0) : spec));
    const change = { ...read.value, specs };
    const misfit = misfits.get(specs[0]?.id ?? "");
    const why =
      objection(visit, change, how) ??
      (misfit?.impossible && `The service cannot run on this cluster. ${misfit.why}`);
    return why ? skip(why) : draft.add(change);
  };
  for (const { id, dependencies, enforceRole } of found.groups) {
    if (!how.replace && typeof id === "string" && base.tree.group(id)) continue;
    const document = { id, dependencies, enforceRole: how.role ? undefined : enforceRole };
    consider(id, changeGroup({ document }, reading));
  }
  for (const service of found.services) {
    const document = how.role ? inRole(service, how.role) : service;
    consider(
      service.id,
      "containers" in document
        ? changePod({ document }, reading)
        : changeApps([{ document }], reading, "REPLACE"),
    );
  }
  return { draft, skipped, dropped };
}

function objection(
  visit: ServicesVisit,
  change: TreeChange,
  how: ImportParameters,
): string | undefined {
  const plan = planChange(visit.state(), visit.caller, { change, force: false });
  if (!plan.ok) return errorText(plan.error);
  const differs = plan.value.services.some(
    ({ before, spec }) => before && spec && changeKind(before.spec, spec) !== "NONE",
  );
  return differs && !how.replace
    ? "A service with this ID and a different definition already exists. Use --replace to overwrite it."
    : undefined;
}

/** The roles whose resources it accepted belong to its old role. */
function inRole(document: Document, role: string): Document {
  const pod = v.looseObject({ scheduling: v.looseObject({ placement: v.looseObject({}) }) });
  if (!v.is(pod, document)) return { ...document, role, acceptedResourceRoles: undefined };
  const placement = { ...document.scheduling.placement, acceptedResourceRoles: undefined };
  return { ...document, role, scheduling: { ...document.scheduling, placement } };
}

function notesOf(
  visit: ServicesVisit,
  draft: GrowingTree,
  dropped: Reading["dropped"],
): readonly ImportNote[] {
  const fresh = draft.change().specs.filter(({ id }) => !visit.state().services.get(id));
  return fresh.flatMap((spec) => {
    const missing = dependenciesOf(spec).filter((id) => !draft.spec(id) && !draft.group(id));
    const secrets = Object.values(spec.secrets).map(({ source }) => source);
    return [
      isResident(spec) &&
        "Persistent volumes start empty. Copy the data with 'rimrock volume upload'.",
      secrets.length > 0 &&
        `Secret values are not imported: ${secrets.join(", ")}. Set them with 'rimrock secret set'.`,
      missing.length > 0 &&
        `The service starts without waiting for these dependencies, which are missing: ${missing.join(", ")}.`,
      ...(dropped?.get(spec.id) ?? []),
      ...specWarnings(spec),
    ].flatMap((why) => (why ? { id: spec.id, why } : []));
  });
}
