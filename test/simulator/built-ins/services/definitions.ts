/** Random service files. */
import {
  isPod,
  type RunSpec,
  type ServiceFile,
} from "../../../../worker/protocol/services/run-spec.ts";
import type { World } from "../../world.ts";
import { FEWEST_AGENTS } from "../fleet.ts";
import { type Behaviour, commandOf } from "../process.ts";

const KINDS = [
  "app",
  "app",
  "unique",
  "pod",
  "volume",
  "set",
  "volume-set",
  "every",
  "single",
] as const;

/** What stays the same through all versions of a service. */
export interface Shape {
  readonly id: string;
  readonly kind: (typeof KINDS)[number];
  readonly healthChecks: number;
  readonly role: string;
  readonly dependencies: readonly string[];
}

export function randomShapes(world: World): readonly Shape[] {
  const shapes: Shape[] = [];
  while (shapes.length < world.options.frameworks - 1) {
    const kind = world.pick("shape", KINDS);
    shapes.push({
      id: `/${kind}${shapes.length}`,
      kind,
      healthChecks: world.pick("shape", [0, 1, 1, 2]),
      role: world.pick("shape", ["web", "data"]),
      dependencies: shapes.filter(() => world.dice("shape").below(3) === 0).map(({ id }) => id),
    });
  }
  // Every run has a program that must not run twice, so that the few fixed seeds check it too.
  const single = { id: "/single", kind: "single", healthChecks: 0, role: "web" } as const;
  return [...shapes, { ...single, dependencies: [] }];
}

export function randomCount(world: World, { kind }: Shape): number {
  const most =
    kind === "every" || kind === "single" ? 1 : kind === "unique" ? FEWEST_AGENTS - 1 : 4;
  return Math.min(most, world.pick("count", [0, 1, 1, 2, 2, 3, 3, 3, 4, 4]));
}

export function behaviourOf(spec: RunSpec): Behaviour {
  return JSON.parse((isPod(spec) ? spec.containers[0]?.exec?.command.shell : spec.cmd) ?? "");
}

export function isGood({ warmMs }: Behaviour): boolean {
  return warmMs !== undefined;
}

const CHECK_TIMES = {
  intervalSeconds: 10,
  timeoutSeconds: 3,
  delaySeconds: 1,
  gracePeriodSeconds: 10,
  maxConsecutiveFailures: 2,
};

/** A bad version crashes at once, or never passes its checks. */
export function randomFile(world: World, shape: Shape, quality: "GOOD" | "BAD"): ServiceFile {
  const pick = <T>(...choices: T[]): T => world.pick("file", choices);
  const { id, kind, role, dependencies, healthChecks } = shape;
  const hasVolume = kind.includes("volume");
  const cmd = commandOf({
    of: "services",
    name: `v${world.newIntent()}`,
    ...(quality === "GOOD"
      ? { warmMs: healthChecks && pick(0, 500, 3_000) }
      : { runMs: healthChecks ? pick(200, undefined) : 200 }),
    code: pick(0, 1),
    termMs: pick(0, 300, 10_000),
  });
  const instances = randomCount(world, shape);
  const isPinned = hasVolume || kind === "set" || kind === "every";
  const isSingle = kind === "single";
  const upgrade = {
    minimumHealthCapacity: isSingle ? 0 : pick(1, 1, 0.7, 0.5, 0),
    maximumOverCapacity: isPinned || isSingle ? 0 : pick(0, 0.5, 1),
  };
  const unreachableStrategy =
    isPinned || isSingle
      ? undefined
      : pick(
          // Without one, a single instance with the strategy 0 and 0 would wait for its agent.
          upgrade.minimumHealthCapacity > 0 ? undefined : { inactiveAfterSeconds: 0 },
          { inactiveAfterSeconds: 0, expungeAfterSeconds: 0 },
          { inactiveAfterSeconds: 5, expungeAfterSeconds: 60 },
        );
  const rimrock = {
    // After the faults, no deadline may hide a deployment that is stuck.
    deadlineSeconds: world.faultsOn ? pick(0, 20, 60) : 0,
    rollBack: pick(true, true, true, false),
    canaries: pick(0, 0, 1),
    drainSeconds: pick(0, 2),
    proofSeconds: 2,
    crashLimit: pick(0, 3, 3),
    everyAgent: kind === "every",
    set: kind.includes("set") ? { replaceAfterSeconds: pick(undefined, undefined, 30) } : undefined,
  };
  if (kind === "pod") {
    return {
      id,
      role,
      rimrock,
      containers: ["main", "side"].map((name) => podContainer(name, cmd, shape)),
      scaling: { kind: "fixed", instances },
      scheduling: { upgrade, unreachableStrategy, backoff: { backoffFactor: 2 } },
    };
  }
  // An update also resizes.
  const [size, mem] = hasVolume ? [pick(16, 16, 24), pick(32, 32, 48)] : [16, SIZES.mem];
  const cpus = world.options.queue ? world.pick("size", [0.1, 0.1, 0.1, 0.1, 0.15]) : SIZES.cpus;
  const volumes = [{ containerPath: "data", mode: "RW", persistent: { size } }] as const;
  const readiness = { portName: "http", intervalSeconds: 4, timeoutSeconds: 3 };
  return {
    ...{ id, role, cmd, instances, dependencies, rimrock, unreachableStrategy, cpus, mem },
    upgradeStrategy: upgrade,
    backoffFactor: 2,
    portDefinitions: [{ port: 0, name: "http" }],
    constraints: kind === "unique" ? [["hostname", "UNIQUE"]] : [],
    healthChecks: Array.from({ length: healthChecks }, (_, at) => ({
      protocol: "HTTP",
      path: `/${at}`,
      ...CHECK_TIMES,
    })),
    readinessChecks: healthChecks > 1 ? [readiness] : [],
    container: hasVolume ? { type: "MESOS", volumes } : undefined,
  };
}

const SIZES = { cpus: 0.1, mem: 32 };

function podContainer(name: string, shell: string, { healthChecks }: Shape) {
  return {
    name,
    resources: SIZES,
    exec: { command: { shell } },
    endpoints: [{ name, hostPort: 0 }],
    healthCheck:
      healthChecks > 0 ? { http: { endpoint: name, path: "/" }, ...CHECK_TIMES } : undefined,
  };
}
