/** Finds the agents that would run a service without the Docker defaults that it asks for. */

import { INSTALL_RUNTIME } from "../../../protocol/agents/abilities.ts";
import { isPod, type RunSpec } from "../../../protocol/services/run-spec.ts";
import type { Needs } from "../../../sdk/placement/needs.ts";
import type { FitCheck } from "../../fit/check.ts";

const AGENTS_NAMED = 5;

export function runtimeWarnings(check: FitCheck, spec: RunSpec, needs: Needs): readonly string[] {
  if (isPod(spec) || !spec.dockerDefaults) return [];
  const mayUseDocker = !needs.abilities?.includes("images");
  const names = check.survey.machines
    .filter(({ lacks = [] }) => lacks.includes("oci_runtime"))
    .filter(({ lacks = [] }) => !mayUseDocker || lacks.includes("docker"))
    .filter((machine) => check.matches(machine, needs))
    .map(({ hostname }) => hostname)
    .sort();
  if (names.length === 0) return [];
  const more = names.length > AGENTS_NAMED ? [`${names.length - AGENTS_NAMED} more`] : [];
  const [last, ...others] = [...names.slice(0, AGENTS_NAMED), ...more].reverse();
  const agents = others[0] ? `agents ${others.reverse().join(", ")} and ${last}` : `agent ${last}`;
  return [
    `On ${agents}, it would run without Docker's defaults (PID 1, capabilities, seccomp filter, tty), ` +
      `which need an OCI runtime. There, ${INSTALL_RUNTIME}.`,
  ];
}
