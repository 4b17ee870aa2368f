/** One version of an app or a pod. */

import { isPod } from "../../../../protocol/services/run-spec.ts";
import type { Definition } from "../../core/rows.ts";
import { servicePortsOf } from "../../model/service-ports.ts";
import { forMarathon } from "../../model/shown.ts";

export type Kind = "App" | "Pod";

export function kindOf({ spec }: Pick<Definition, "spec">): Kind {
  return isPod(spec) ? "Pod" : "App";
}

export function definitionJson(definition: Definition): Record<string, unknown> {
  return Object.assign({}, ...definitionParts(definition));
}

/** No two parts share a field. */
export function definitionParts(definition: Definition): readonly object[] {
  const { spec, version, lastScalingAt, lastConfigChangeAt } = definition;
  if (isPod(spec)) return [forMarathon(spec), { version }];
  const secrets = Object.keys(spec.secrets).length > 0 ? spec.secrets : undefined;
  const additions = {
    // Marathon 1.5 dropped these two, but clients still read them.
    ports: servicePortsOf(spec),
    uris: spec.fetch.map(({ uri }) => uri),
    version,
    versionInfo: { lastScalingAt, lastConfigChangeAt },
  };
  return [Object.assign(forMarathon(spec), { secrets }), additions];
}

export function healthChecksJson({ spec }: Definition) {
  return isPod(spec) ? [] : forMarathon(spec).healthChecks;
}
