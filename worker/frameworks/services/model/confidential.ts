/** What the option `confidential` hides in a definition. */

import type { App } from "../../../protocol/services/app.ts";
import { isPod, type RunSpec } from "../../../protocol/services/run-spec.ts";
import { HIDDEN, hiddenParameter } from "../../../protocol/tasks/confidential.ts";
import { withoutUndefined } from "../../../std/plain-json.ts";
import type { Problems } from "../../task/refusal.ts";
import { hasCustomExecutor } from "./pool.ts";

/** An earlier release marked the services of Compose projects only with `plainEnvironment`. */
export function isConfidential(spec: RunSpec): boolean {
  return !isPod(spec) && !!(spec.rimrock.confidential ?? spec.rimrock.plainEnvironment);
}

/** Names stay, so that readers see what is set. */
export function withHiddenValues(app: App): App {
  const { container, check, rimrock } = app;
  const { backup, pool, checkHeaders } = rimrock;
  const hiddenList = (list: readonly string[]) => (list.length > 0 ? [HIDDEN] : []);
  const hiddenValues = <Value>(values: Readonly<Record<string, Value>>) =>
    Object.fromEntries(
      Object.entries(values).map(([name, it]) => [name, typeof it === "string" ? HIDDEN : it]),
    );
  const docker = container?.docker && {
    ...container.docker,
    parameters: container.docker.parameters.map(hiddenParameter),
  };
  return withoutUndefined({
    ...app,
    cmd: app.cmd && HIDDEN,
    args: hiddenList(app.args),
    env: hiddenValues(app.env),
    fetch: app.fetch.map((artifact) => ({ ...artifact, uri: HIDDEN })),
    container: container && { ...container, docker },
    healthChecks: app.healthChecks.map((it) =>
      it.command ? { ...it, command: { value: HIDDEN }, args: undefined } : it,
    ),
    check: check?.exec ? { ...check, exec: { command: { shell: HIDDEN } } } : check,
    rimrock: {
      ...rimrock,
      before: rimrock.before && HIDDEN,
      checkHeaders: checkHeaders && hiddenValues(checkHeaders),
      backup: backup?.command ? { ...backup, command: HIDDEN } : backup,
      pool: pool && {
        ...pool,
        demand: pool.demand && { ...pool.demand, cmd: HIDDEN },
        busy: pool.busy && { ...pool.busy, cmd: HIDDEN },
      },
    },
  });
}

export function* confidentialProblems(spec: RunSpec): Problems {
  if (isPod(spec) && spec.rimrock.confidential)
    yield ["/rimrock/confidential", "is not supported for pods"];
  if (hasCustomExecutor(spec) && spec.rimrock.confidential)
    yield ["/rimrock/confidential", "is not supported with a custom executor"];
  for (const [field, value] of Object.entries(spec))
    if (JSON.stringify(value)?.includes(`"${HIDDEN}"`))
      yield [
        `/${field}`,
        `contains '${HIDDEN}' instead of a value; read the definition as a user who may change the service`,
      ];
}
