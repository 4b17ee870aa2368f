/** Marathon accepts what cannot run, and its clients refuse new fields: a header warns. */

import type { RunSpec } from "../../../protocol/services/run-spec.ts";
import type { Visit } from "../../built-in.ts";
import type { ServicesKinds } from "../core/state.ts";
import { checkFit } from "./fit.ts";

const LENGTH_MAX = 1_000;

/** The value of a `Warning` header, if the present agents can never hold one of the definitions. */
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
  const plain = text.slice(0, LENGTH_MAX).replace(/[^ -~]/g, "?");
  return text === "" ? undefined : `299 rimrock ${JSON.stringify(plain)}`;
}
