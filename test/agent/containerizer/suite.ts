/**
 * What every containerizer promises. Free of a test runner: vitest runs it over the table of
 * containerizers on this machine, and plain Node runs it in a virtual machine with cgroup v2.
 */
import type { ContainerizerKind } from "../../../agent/containerizer/index.ts";
import { cgroupChecks } from "./checks/cgroups.ts";
import { commandChecks } from "./checks/commands.ts";
import { dockerSuite } from "./checks/docker.ts";
import { dockerDefaultChecks } from "./checks/docker-defaults.ts";
import { endChecks } from "./checks/ends.ts";
import { escapeChecks } from "./checks/escapes.ts";
import { graceChecks } from "./checks/grace.ts";
import { groupChecks } from "./checks/groups.ts";
import { injectionChecks } from "./checks/injection.ts";
import { insideChecks } from "./checks/inside.ts";
import { recoveryChecks } from "./checks/recovery.ts";
import { refusalChecks } from "./checks/refusals.ts";
import { resourceChecks } from "./checks/resources.ts";
import { spaceChecks } from "./checks/space.ts";
import { spareChecks, sparesInSpaces } from "./checks/spares.ts";
import { streamChecks } from "./checks/streams.ts";
import { timeLimitChecks } from "./checks/time-limit.ts";
import { userChecks } from "./checks/users.ts";

export type Checks = Readonly<Record<string, (kind: ContainerizerKind) => Promise<void>>>;

const common: Checks = {
  ...commandChecks,
  ...endChecks,
  ...refusalChecks,
  ...recoveryChecks,
  ...insideChecks,
  ...streamChecks,
};

/** The checks for one entry of the table: the common ones and its own. */
export const suites: { readonly [K in ContainerizerKind]: Checks } = {
  process: { ...common, ...graceChecks, ...timeLimitChecks, ...spareChecks, ...injectionChecks },
  cgroups: {
    ...common,
    ...graceChecks,
    ...timeLimitChecks,
    ...cgroupChecks,
    ...spaceChecks,
    ...groupChecks,
    ...userChecks,
    ...resourceChecks,
    ...escapeChecks,
    ...injectionChecks,
    ...spareChecks,
    ...sparesInSpaces,
  },
  docker: dockerSuite(common),
};

/** These have counterparts in `images/runtime.slow.test.ts`. */
const NOT_FOR_RUNTIMES = [
  // A program sees another name as the last part of a path.
  "without shell the arguments arrive untouched, argv[0] included",
  // Its parent is outside the PID namespace.
  "the command is in its cgroup, its supervisor is not",
  // An image needs more isolators than these have.
  "not even root can open a device that is not allowed",
  "an isolator that the operator omitted is not applied, and requests for it are refused",
  // Its GPUs are ordinary files.
  "each container sees only its own GPUs, and never gets another's",
];

function forRuntimes(...groups: readonly Checks[]): Checks {
  const rules = groups.flatMap((checks) => Object.entries(checks));
  return Object.fromEntries(rules.filter(([rule]) => !NOT_FOR_RUNTIMES.includes(rule)));
}

/** The part of `runtimeSuite` that depends on the version of cgroups. */
export const runtimeCgroupChecks = forRuntimes(
  endChecks,
  insideChecks,
  cgroupChecks,
  resourceChecks,
  dockerDefaultChecks,
);

/** Run as `cgroups`, after `useRuntime`. The other checks of `cgroups` look at the host's files. */
export const runtimeSuite: Checks = {
  ...forRuntimes(common, graceChecks, timeLimitChecks, groupChecks),
  ...runtimeCgroupChecks,
};
