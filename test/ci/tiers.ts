import { readFileSync } from "node:fs";

/** The budget for the first tier's slow files, as `durations.json` lists them. */
export const FIRST_TIER_CPU_SECONDS = 1_600;

/** These often fail for a forgotten entry or an exceeded limit, and need only npm's packages. */
export const CHEAP_CHECKS = [
  "test/access/walk.slow.test.ts",
  "test/ci/tiers.test.ts",
  "test/e2e/packaging/start-cost.slow.test.ts",
  "test/http/openapi.slow.test.ts",
  "test/testing/examples.slow.test.ts",
];

/** The files directly in `test/` check the layout of the sources and the links of the docs. */
export function isCheapCheck(file: string): boolean {
  return CHEAP_CHECKS.includes(file) || /^test\/[^/]+$/.test(file);
}

/** What a client of the Mesos API depends on. */
const MESOS_API = [
  "worker/api/",
  "worker/auth/",
  "worker/core/",
  "worker/durable/",
  "worker/http/",
  "worker/protocol/v1/",
  "worker/protocol/wire/",
  "test/compat/known-failures.txt",
];
/** What decides how the Worker and the programs are built and started. */
const BUILD = ["package.json", "package-lock.json", "wrangler.toml", "agent/bin/", "agent/dev/"];
/** What runs containers inside the containers of `start --docker`. */
const MACHINES = [
  "agent/containerizer/",
  "agent/dev/",
  "agent/gateway/",
  "agent/private-network/",
  "test/e2e/local-cluster/machines/",
];
/** What starts and stops machines. */
const FLEETS = [
  "agent/cli/commands/fleet/",
  "agent/fleet/",
  "docs/examples/fleets/",
  "docs/guides/fleets.md",
  "test/e2e/fleets/",
  "worker/core/fleet/",
];

/**
 * CI's second tier: slow files that repeat a feature of the first tier at a larger scale, for a
 * longer time or with another program. Each names the paths that it covers, for `--since`.
 *
 * The files that need another toolchain are here too: Java, Go, C++, Python 2, Python's tools for
 * Slurm, wrangler and npm's package.
 *
 * Otherwise, tests of stored formats, earlier releases, access control and unmodified clients never
 * go here, and neither does the only real test of a feature. Such a file can still leave some of
 * its cases to the second tier (`WITH_ALL_CASES`).
 */
const COVERED: Readonly<Record<string, readonly string[]>> = {
  "agent/gang-launcher/launcher": ["agent/gang-launcher/"],
  "agent/api/containers": ["agent/api/", "agent/containerizer/"],
  "agent/api/executor": ["agent/api/", "agent/core/"],
  "agent/api/fuzz": ["agent/api/"],
  "agent/api/sessions": ["agent/api/", "agent/containerizer/"],
  "agent/containerizer/cdi": ["agent/containerizer/", "test/agent/containerizer/"],
  "agent/containerizer/cgroup-v2": ["agent/containerizer/", "test/agent/containerizer/"],
  "agent/containerizer/containerizer": ["agent/containerizer/", "test/agent/containerizer/"],
  "agent/containerizer/docker": ["agent/containerizer/docker/"],
  "agent/containerizer/docker-contract": ["agent/containerizer/", "test/agent/containerizer/"],
  "agent/containerizer/docker-faults": ["agent/containerizer/docker/"],
  "agent/containerizer/images/images": ["agent/containerizer/"],
  "agent/containerizer/images/runtime": [
    "agent/containerizer/",
    "worker/protocol/docker/",
    "test/agent/containerizer/",
  ],
  "agent/containerizer/runtime-contract": ["agent/containerizer/", "test/agent/containerizer/"],
  "agent/containerizer/images/umoci": ["agent/system/", "agent/containerizer/images/"],
  "agent/host/groups-and-volumes": ["agent/core/", "agent/host/", "agent/containerizer/"],
  "agent/host/images": ["agent/host/", "agent/containerizer/"],
  "agent/host/offline": ["agent/core/", "agent/host/", "agent/containerizer/"],
  "agent/host/custom-executors": ["agent/api/", "agent/core/", "agent/host/"],
  "agent/host/clock": ["agent/host/"],
  "agent/host/crash-points": ["agent/core/", "agent/host/", "agent/containerizer/"],
  "agent/host/full-disk": ["agent/host/"],
  "agent/host/networks": ["agent/containerizer/network/"],
  "aging/old-machine": ["agent/host/", "agent/containerizer/"],
  "aging/aging": [
    "agent/containerizer/",
    "agent/host/",
    "agent/private-network/",
    "worker/durable/",
    "worker/frameworks/",
    "worker/objects/",
    "test/aging/",
  ],
  "agent/installed/unstable": [
    "agent/containerizer/",
    "agent/host/backups/",
    "agent/machine-check/",
    "worker/http/install-script.ts",
    "worker/http/install.sh",
    "worker/protocol/agents/packages.ts",
    "test/agent/installed/",
  ],
  "network/retire": [
    "worker/sdk/agent-operations/",
    "agent/cli/commands/agent/",
    "agent/cli/commands/ingress/",
    "worker/sdk/ingress/",
    "worker/sdk/volume-operations/",
  ],
  "bench/peers/peers": ["test/bench/peers/"],
  "ci/run-tests": ["package-lock.json", "test/ci/", "test/e2e/harness.ts", "test/support/"],
  "compat/contract/contract": [
    ...MESOS_API,
    "worker/sdk/",
    "test/compat/contract/",
    "test/compat/cpp/",
    "test/compat/java/",
  ],
  "compat/cpp/library": ["worker/sdk/cpp/", "test/compat/cpp/", "docs/examples/queue-cpp/"],
  "compat/java-driver": [...MESOS_API, "agent/api/", "worker/sdk/java/", "test/compat/java/"],
  "compat/mesos-go": [...MESOS_API, "test/compat/mesos-go/"],
  "compat/outward/clients": ["agent/http-client/", "worker/sdk/", "test/compat/outward/"],
  "compat/python-mesos": [
    ...MESOS_API,
    "agent/api/",
    "worker/sdk/python-mesos/",
    "test/compat/python-mesos/",
  ],
  "compose/kept-data": ["agent/compose/", "agent/publish/", "worker/frameworks/services/"],
  "simulator/data/compose/compose": [
    "agent/compose/",
    "worker/frameworks/services/",
    "test/simulator/data/",
  ],
  "compose/apps": [
    "agent/compose/",
    "agent/publish/build/",
    "agent/containerizer/",
    "agent/private-network/",
    "agent/router/",
    "worker/frameworks/services/",
    "test/compose/",
  ],
  "compose/as-in-compose": [
    "agent/compose/",
    "agent/containerizer/images/",
    "agent/private-network/",
    "worker/frameworks/services/",
    "test/compose/",
  ],
  "compose/as-in-docker": ["agent/containerizer/", "agent/compose/", "test/compose/"],
  "compose/beside-queue": [
    "worker/core/claim/",
    "worker/frameworks/core/claims.ts",
    "worker/frameworks/services/",
    "test/compose/",
    "test/support/endless-queue.ts",
  ],
  "compose/program": [
    "agent/compose/",
    "agent/publish/",
    "worker/sdk/agent-operations/",
    "test/compose/program.slow.test.ts",
  ],
  "compose/full-cluster": ["agent/compose/", "worker/core/claim/", "worker/frameworks/services/"],
  "compose/production": ["agent/private-network/", "worker/frameworks/services/", "test/compose/"],
  "compose/production-guide": [
    "docs/guides/production.md",
    "docs/self-hosting/",
    "worker/http/install-script.ts",
    "worker/http/install.sh",
    "test/compose/",
  ],
  "compose/taken-over": [
    "agent/compose/",
    "agent/containerizer/images/",
    "worker/frameworks/services/",
    "worker/sdk/volume-operations/",
  ],
  "core/what-if-history": ["worker/core/"],
  "core/task/redelivery": ["worker/core/"],
  "core/operator/why-history": ["worker/core/"],
  "core/operator/snapshot": ["worker/core/"],
  "core/agent/crash": ["worker/core/"],
  "core/allocator/properties/many-agents": ["worker/core/allocator/"],
  "core/claim/at-random": ["worker/core/"],
  "core/claim/fairness": ["worker/core/claim/"],
  "core/fair-shares/fair-shares": ["worker/core/", "worker/frameworks/", "test/core/fair-shares/"],
  "core/framework/slow-reader": ["worker/core/framework/", "worker/durable/"],
  "e2e/packaging/checkout": ["agent/bin/", "agent/dev/"],
  "e2e/cloudflare/cost": ["worker/durable/", "worker/objects/", "worker/relay/"],
  "e2e/cloudflare/free-plan": [
    "worker/cloudflare-imitation/",
    "worker/durable/",
    "worker/objects/",
    "worker/protocol/cloudflare/account-limits.ts",
    "worker/protocol/cloudflare/free-plan.ts",
    "worker/relay/",
  ],
  "e2e/cloudflare/wrangler": [
    ...BUILD,
    ".dev.vars",
    "agent/deploy/",
    "worker/auth/",
    "worker/config/",
    "worker/http/",
    "worker/index.ts",
    "worker/objects/",
    "test/e2e/cloudflare/",
  ],
  "e2e/examples/teams-guide": ["agent/cli/", "docs/guides/teams.md", "worker/api/", "worker/auth/"],
  "e2e/examples/guides": ["agent/cli/", "docs/guides/", "worker/frameworks/", "worker/sdk/"],
  "e2e/examples/demo-sharing": ["agent/cli/", "worker/core/claim/", "worker/frameworks/runs/"],
  "e2e/fleets/ec2": [...FLEETS, "worker/http/install.sh"],
  "e2e/fleets/ipmi": FLEETS,
  "e2e/fleets/programs": ["agent/fleet/", "docs/examples/fleets/", "test/e2e/fleets/"],
  "e2e/front-door/hang-ups": ["agent/dev/front-door/", "worker/http/", "worker/durable/"],
  "e2e/front-door/hostile-bytes": ["agent/dev/front-door/"],
  "e2e/failures/agent-on-full-disk": ["agent/host/"],
  "e2e/failures/hostile-cluster": ["worker/http/", "worker/protocol/wire/"],
  "e2e/local-cluster/idle-supervisor": ["agent/dev/"],
  "e2e/local-cluster/machines/errors": ["agent/dev/", "agent/cli/commands/start/"],
  "e2e/local-cluster/machines/macos": ["agent/dev/", "agent/cli/commands/start/"],
  "e2e/local-cluster/machines/start": MACHINES,
  "e2e/local-cluster/machines/compose": MACHINES,
  "e2e/local-cluster/machines/compose-cgroup-v2": MACHINES,
  "e2e/tasks/containerd-store": [
    "agent/compose/images.ts",
    "agent/publish/build/",
    "worker/http/blobs/",
  ],
  "e2e/tasks/python-needs": [
    "worker/sdk/python/",
    "worker/sdk/run-task.ts",
    "agent/host/launch/shared-directories.ts",
    "test/compat/python/",
  ],
  "e2e/tasks/python-pool-faults": [
    "worker/sdk/python/",
    "worker/core/claim/",
    "test/compat/python/",
  ],
  "e2e/tasks/transfers": [
    "agent/api/",
    "agent/host/link/",
    "worker/http/blobs/",
    "worker/http/routes/transfers.ts",
  ],
  "e2e/tasks/large-image": ["worker/http/blobs/", "agent/publish/build/"],
  "e2e/failures/large-tasks": ["worker/durable/", "worker/relay/", "agent/host/link/"],
  "e2e/failures/memory": ["worker/runtime/", "worker/http/", "worker/durable/"],
  "e2e/packaging/package": [
    ...BUILD,
    "README.md",
    "docs/",
    "agent/testing/",
    "worker/cloudflare-imitation/",
    "worker/sdk/",
    "test/e2e/packaging/",
  ],
  "e2e/packaging/package-from-git": ["package.json", "agent/dev/"],
  "e2e/agents/paper-agents": ["test/bench/paper-agents/", "worker/protocol/link/"],
  "e2e/networking/port-forward-networks": ["agent/port-forward/", "agent/containerizer/network/"],
  "e2e/slurm/as-in-slurm": [
    "agent/cli/commands/slurm/",
    "agent/gang-launcher/",
    "agent/host/launch/slurm-job.ts",
    "test/bench/slurm/",
    "test/e2e/slurm/",
  ],
  "e2e/slurm/tools": ["agent/cli/commands/slurm/", "docs/examples/", "worker/frameworks/runs/"],
  "e2e/front-door/stalled": ["agent/dev/front-door/", "worker/durable/"],
  "e2e/local-cluster/start": ["agent/dev/"],
  "e2e/cloudflare/strict-workload": [
    "worker/cloudflare-imitation/",
    "worker/objects/",
    "worker/relay/",
  ],
  "e2e/failures/suspended": ["agent/host/link/", "worker/relay/", "worker/core/agent/"],
  "e2e/local-cluster/temporary": ["agent/dev/"],
  "e2e/examples/postgresql-failover": [
    "docs/examples/postgresql-failover/",
    "test/workloads/",
    "agent/private-network/",
  ],
  "e2e/examples/work-queue": ["docs/examples/", "worker/sdk/"],
  "e2e/examples/workloads": ["docs/examples/", "test/workloads/", "worker/frameworks/runs/"],
  "frameworks/engine/redis": ["worker/frameworks/services/"],
  "frameworks/api/step-crashes": ["worker/frameworks/services/"],
  "frameworks/api/good-backups": ["agent/host/backups/", "worker/sdk/volume-operations/"],
  "frameworks/api/volume-move": [
    "worker/sdk/volume-operations/",
    "agent/api/",
    "agent/cli/",
    "worker/frameworks/services/",
  ],
  "frameworks/api/volume-guide": ["docs/examples/move-postgresql/", "agent/api/", "agent/cli/"],
  "frameworks/limits/jobs": ["worker/frameworks/jobs/"],
  "frameworks/limits/services": ["worker/frameworks/services/"],
  "frameworks/model/real-services": ["worker/frameworks/services/"],
  "frameworks/marathon/many-apps": ["worker/frameworks/services/"],
  "frameworks/runs/workloads": [
    "worker/core/claim/",
    "worker/frameworks/runs/",
    "test/bench/traces/",
  ],
  "frameworks/runs/gang-search": ["worker/core/claim/", "worker/frameworks/runs/"],
  "frameworks/reach/offline": ["agent/core/", "worker/frameworks/services/"],
  "frameworks/reach/rolling-update": [
    "agent/cli/commands/service/proxy/",
    "worker/frameworks/services/",
  ],
  "network/backup-recipes": ["docs/examples/database-backups/", "agent/host/backups/"],
  "network/backups": [
    "agent/host/backups/",
    "worker/frameworks/services/core/backups/",
    "worker/frameworks/services/core/rows/backups.ts",
    "worker/frameworks/services/core/facts/restore-advice.ts",
  ],
  "network/guard": ["agent/private-network/", "agent/containerizer/network/"],
  "network/https-machines": [
    "agent/ingress/",
    "agent/cli/commands/ingress/",
    "worker/sdk/ingress/",
    "worker/frameworks/services/core/placing/",
    "worker/frameworks/services/core/facts/",
  ],
  "network/segments": ["agent/private-network/", "agent/gateway/", "agent/compose/network.ts"],
  "network/names": ["agent/dns/", "agent/endpoints/", "agent/containerizer/"],
  "sdk/cli/files/git": ["agent/cli/", "agent/publish/"],
  "search/search": ["package-lock.json", "test/search/", "test/support/"],
  "simulator/built-ins": ["worker/frameworks/", "agent/core/", "test/simulator/"],
  "network/offline": ["agent/core/", "agent/host/", "agent/endpoints/"],
  "network/private-network": [
    "agent/private-network/",
    "agent/gateway/",
    "agent/containerizer/network/",
  ],
  "network/wireguard-faults": [
    "agent/private-network/",
    "worker/frameworks/services/core/placing/",
    "worker/frameworks/services/core/facts/",
  ],
  "simulator/jobs": ["worker/frameworks/jobs/", "worker/frameworks/core/", "test/simulator/"],
  "simulator/large-teardown": ["worker/core/framework/", "test/simulator/"],
  "simulator/mixed/mixed": ["worker/", "agent/testing/", "test/fleets/", "test/simulator/mixed/"],
  "simulator/services": ["worker/frameworks/services/", "agent/core/", "test/simulator/"],
  "testing/determinism": ["agent/testing/"],
  "testing/every-seed": ["agent/testing/"],
  "testing/example": ["agent/testing/", "docs/examples/queue-typescript/", "worker/sdk/"],
  "testing/report": ["agent/testing/"],
  "testing/workloads": ["agent/testing/"],
  "ui/compose-journey": ["worker/ui/pages/", "test/ui/"],
  "ui/page-journeys": ["worker/ui/", "worker/sdk/", "test/ui/"],
  "wire/protobuf-round-trip": ["worker/protocol/"],
  "worker/storage": ["migrations/", "worker/", "test/worker/"],
  "worker/clients": ["worker/", "test/worker/"],
  "worker/time": [
    "worker/core/",
    "worker/durable/",
    "worker/http/",
    "worker/objects/",
    "worker/relay/",
    "test/worker/",
  ],
  "worker/long-values": ["worker/durable/", "worker/protocol/"],
};

export const SECOND_TIER: ReadonlyMap<string, readonly string[]> = new Map(
  Object.entries(COVERED).map(([name, paths]) => [`test/${name}.slow.test.ts`, paths]),
);

/** The files of the second tier that cover one of the `changed` files, or are among them. */
export function affectedBy(changed: readonly string[]): string[] {
  // The containerizer and the agent's host are built on the tools of `agent/system/`.
  const isSystem = changed.some((path) => path.startsWith("agent/system/"));
  const all = isSystem ? [...changed, "agent/containerizer/", "agent/host/"] : changed;
  const isChanged = (prefix: string): boolean => all.some((path) => path.startsWith(prefix));
  return [...SECOND_TIER]
    .filter(([file, paths]) => [file, ...paths].some(isChanged))
    .map(([file]) => file);
}

/** Files that the second tier runs again on another runtime, and the paths that they cover. */
export interface Repeat {
  readonly includes: (file: string) => boolean;
  readonly covered: readonly string[];
}

const ALSO_ON_INSTALLER_NODE =
  /\/(?:launcher|umoci|host\/(?:custom-executors|groups-and-volumes|images|offline))\.slow/;

export const ON_INSTALLER_NODE: Repeat = {
  includes: (file) =>
    file.startsWith("test/agent/") && (!SECOND_TIER.has(file) || ALSO_ON_INSTALLER_NODE.test(file)),
  covered: [".ci/", "agent/", "test/agent/", "worker/http/install-node.ts"],
};

/** Files that run only some of their cases in the first tier. */
export const WITH_ALL_CASES: Repeat = {
  includes: (file) => /support\/repetitions\.ts";/.test(readFileSync(file, "utf8")),
  covered: ["agent/", "migrations/", "package-lock.json", "test/", "worker/"],
};
