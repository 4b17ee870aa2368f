/** The rooms and layers that `tidy.test.ts` holds the sources to. */

/**
 * Rooms from the innermost outwards, by the folder (or file) that they begin with; the longest
 * match counts.
 */
export const rooms = [
  "worker/std",
  "worker/protocol",
  "worker/resources",
  "worker/operation",
  "worker/api",
  "worker/auth",
  "worker/backup",
  "worker/core",
  "worker/directory",
  "worker/history",
  "worker/durable",
  "worker/relay",
  "worker/http",
  "worker/sdk",
  "worker/frameworks",
  "worker/ui",
  "worker/", // wiring: index, env, config and what they share
  "agent/core",
  "agent/containerizer",
  "agent/discovery",
  "agent/outward",
  "agent/task-checks",
  "agent/shell",
  "agent/api",
  "agent/check",
  "agent/upgrade",
  "agent/options",
  "agent/database",
  "agent/cli",
  "agent/dev",
  "agent/bin",
  "agent/deploy",
  "agent/", // main, config
] as const;
export type Room = (typeof rooms)[number];

/** What a room may import besides itself. */
export const mayImport: { readonly [R in Room]: readonly Room[] } = {
  "worker/std": [],
  "worker/protocol": ["worker/std"],
  "worker/resources": ["worker/std", "worker/protocol"],
  "worker/operation": ["worker/std", "worker/protocol", "worker/resources"],
  "worker/api": ["worker/std", "worker/protocol", "worker/resources", "worker/operation"],
  "worker/auth": [
    "worker/std",
    "worker/protocol",
    "worker/api",
    "worker/", // log
  ],
  "worker/backup": ["worker/std", "worker/protocol"],
  "worker/directory": ["worker/std", "worker/auth", "worker/protocol", "worker/api", "worker/"],
  "worker/core": [
    "worker/std",
    "worker/protocol",
    "worker/resources",
    "worker/operation",
    "worker/api",
  ],
  "worker/history": ["worker/std", "worker/protocol", "worker/api"],
  "worker/durable": [
    "worker/history",
    "worker/auth",
    "worker/std",
    "worker/protocol",
    "worker/resources",
    "worker/api",
    "worker/core",
    "worker/",
  ],
  "worker/relay": ["worker/std", "worker/protocol", "worker/api", "worker/core", "worker/"],
  "worker/http": [
    "worker/history",
    "worker/durable", // the types of its queries
    "worker/backup",
    "worker/auth",
    "worker/directory",
    "worker/std",
    "worker/protocol",
    "worker/api",
    "worker/resources",
    "worker/operation",
    "worker/core",
    "worker/",
  ],
  "worker/sdk": ["worker/std", "worker/protocol", "worker/resources"],
  "worker/ui": ["worker/std", "worker/protocol", "worker/resources", "worker/sdk"],
  "worker/frameworks": [
    "worker/std",
    "worker/protocol",
    "worker/resources",
    "worker/operation",
    "worker/api",
    "worker/sdk",
    "worker/",
  ],
  "worker/": [
    "worker/frameworks",
    "worker/history",
    "worker/auth",
    "worker/directory",
    "worker/std",
    "worker/protocol",
    "worker/api",
    "worker/core",
    "worker/durable",
    "worker/relay",
    "worker/http",
  ],
  "agent/core": [
    "worker/std",
    "worker/protocol",
    "worker/resources",
    "worker/operation",
    "agent/containerizer", // its contract: types only
  ],
  "agent/containerizer": ["worker/std", "worker/protocol"],
  "agent/discovery": [
    "worker/std",
    "worker/protocol",
    "worker/resources",
    "agent/containerizer",
    "agent/shell",
  ],
  "agent/outward": ["worker/std", "worker/sdk"],
  "agent/task-checks": ["worker/std", "worker/protocol", "agent/core", "agent/containerizer"],
  "agent/shell": [
    "worker/api", // whose output it uploads
    "worker/std",
    "worker/protocol",
    "worker/resources",
    "agent/core",
    "agent/containerizer",
    "agent/outward",
    "agent/task-checks",
    "agent/",
  ],
  "agent/api": [
    "worker/std",
    "worker/protocol",
    "worker/api",
    "worker/resources",
    "agent/core",
    "agent/containerizer",
    "agent/shell",
    "agent/", // config, build
  ],
  "agent/check": [
    "worker/std",
    "agent/options",
    "agent/containerizer",
    "agent/discovery",
    "agent/outward",
    "agent/shell",
    "agent/", // config
  ],
  "agent/upgrade": [
    "worker/std",
    "worker/protocol",
    "worker/api",
    "agent/containerizer",
    "agent/shell",
    "agent/", // config
  ],
  "agent/options": [
    "worker/std",
    "worker/protocol",
    "worker/resources",
    "agent/core",
    "agent/containerizer",
    "agent/shell",
  ],
  "agent/database": ["worker/std", "worker/history"],
  "agent/cli": [
    "agent/database",
    "worker/api",
    "worker/auth",
    "agent/shell",
    "worker/backup",
    "worker/std",
    "worker/protocol",
    "worker/resources",
    "worker/sdk",
    "agent/options",
    "agent/dev",
    "agent/containerizer",
    "agent/outward",
  ],
  "agent/dev": [
    "agent/database",
    "worker/api",
    "worker/auth",
    "worker/std",
    "worker/protocol",
    "agent/containerizer",
    "agent/discovery",
    "agent/shell",
  ],
  "agent/bin": ["agent/dev"],
  "agent/deploy": [
    "worker/history",
    "worker/std",
    "worker/protocol",
    "worker/auth",
    "worker/sdk",
    "worker/", // config: variables are checked before they are uploaded
    "agent/options",
    "agent/outward",
    "agent/cli",
    "agent/dev",
    "agent/bin",
  ],
  "agent/": [
    "worker/std",
    "worker/protocol",
    "worker/resources",
    "agent/core",
    "agent/shell",
    "agent/api",
    "agent/check",
    "agent/upgrade",
    "agent/options",
    "agent/containerizer",
    "agent/discovery",
    "agent/outward",
    "agent/task-checks",
  ],
};

/**
 * The layers of the two cores, lowest first, as folder or file names. A file may import from its
 * own layer and from those below. Anything not named belongs to the layer that has "*".
 */
export const layers: Readonly<Record<string, readonly (readonly string[])[]>> = {
  "worker/core/": [
    ["state"],
    ["facts"],
    ["*"],
    ["allocator"],
    ["operator", "metrics", "records"],
    ["load", "master", "invariants"],
    ["what-if", "questions"],
  ],
  "worker/ui/": [["text"], ["client"], ["parts"], ["pages"], ["*"]],
  "agent/core/": [
    ["state", "rows", "stored", "input", "effect", "limits", "check-plan"],
    [
      "amount",
      "container-spec",
      "docker-parameters",
      "docker-spec",
      "mesos-container",
      "mesos-image",
      "secret-volumes",
      "volumes",
    ],
    ["facts", "status", "task", "container-launch"],
    ["*"],
    ["commands", "registration", "recovery"],
    ["agent"],
  ],
};

export const pureRooms: readonly Room[] = [
  "worker/std",
  "worker/protocol",
  "worker/resources",
  "worker/operation",
  "worker/core",
  "agent/core",
];

/** Pure beyond their room: the relay's decisions, which the simulator drives too. */
export const pureFiles = [
  "relay-core",
  "state",
  "roster",
  "delivery",
  "poll",
  "calls",
  "master-queue",
  "revocation",
  "rest",
].map((name) => `worker/relay/${name}.ts`);

export const pureFolders =
  /^worker\/(?:frameworks\/(?:\w+\/)?(?:core|model|task)|sdk\/placement)\//;
