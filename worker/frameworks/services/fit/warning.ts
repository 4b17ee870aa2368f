/** Marathon accepts what cannot run, and its clients refuse new fields: a header warns. */

import type { RunSpec } from "../../../protocol/services/run-spec.ts";
import type { Visit } from "../../built-in.ts";
import type { ServicesKinds } from "../core/state.ts";
import { checkFit } from "./fit.ts";

/** A warning, if the present agents can never hold one of the definitions. */
export async function misfitWarning(
  visit: Visit<ServicesKinds>,
  specs: readonly RunSpec[],
): Promise<string | undefined> {
  const { misfits } = await checkFit(
    visit,
    specs.map((spec) => ({ spec, restarts: false })),
  );
  const text = [...misfits]
    .flatMap(([id, { impossible, why }]) => (impossible ? `${id}: ${why}` : []))
    .join(" ");
  return text === "" ? undefined : text;
}
