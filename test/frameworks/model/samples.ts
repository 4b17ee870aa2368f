/** Definitions that between them use every field. Both dialects accept them. */

export const WEB = { id: "shop/web", cmd: "./serve" };
export const DATA = { containerPath: "data", mode: "RW", persistent: { size: 100 } };
export const DATABASE = { id: "db", cmd: "./db", container: { type: "MESOS", volumes: [DATA] } };
export const BOX = { name: "box", resources: {}, exec: { command: { shell: "./box" } } };
export const BRIDGE = [{ mode: "container/bridge" }];

export const BRIDGED = {
  id: "/shop/api",
  args: ["--fast"],
  cpus: 0.5,
  mem: 64,
  user: "nobody",
  resourceLimits: { cpus: "unlimited", mem: 128 },
  env: { MODE: "fast", PASSWORD: { secret: "db" } },
  secrets: { db: { source: "/prod/db:password" } },
  labels: { "team.name": "shop" },
  fetch: [{ uri: "https://example.com/a.tgz", destPath: "a.tgz", cache: true }],
  networks: BRIDGE,
  container: {
    type: "DOCKER",
    docker: { image: "api:2", parameters: [{ key: "shm-size", value: "64m" }] },
    portMappings: [
      { containerPort: 80, name: "http-api" },
      { hostPort: 31_053, protocol: "udp,tcp" },
    ],
    volumes: [
      { containerPath: "/etc/api", hostPath: "/srv/api", mode: "RO" },
      { containerPath: "key", secret: "db" },
      {
        containerPath: "/mnt",
        mode: "RW",
        external: {
          name: "disk",
          provider: "dvdi",
          options: { "dvdi/driver": "local" },
          shared: true,
        },
      },
    ],
  },
  healthChecks: [
    { path: "état", ignoreHttp1xx: true },
    { protocol: "MESOS_TCP", portIndex: 1, maxConsecutiveFailures: 0 },
    { protocol: "COMMAND", command: { value: "true" }, intervalSeconds: 2 },
  ],
  readinessChecks: [{ httpStatusCodesForReady: [204] }],
  constraints: [
    ["rack", "group_by", 3],
    ["hostname", "LIKE", "node.*"],
  ],
  upgradeStrategy: { minimumHealthCapacity: 0.5 },
  unreachableStrategy: { inactiveAfterSeconds: 10, expungeAfterSeconds: 20 },
  taskKillGracePeriodSeconds: 30,
  dependencies: ["../db"],
  rimrock: { canaries: 1 },
};

export const POD = {
  id: "/pair",
  user: "nobody",
  labels: { tier: "front" },
  environment: { MODE: "slow" },
  secrets: { login: { source: "registry" } },
  volumes: [
    { name: "shared" },
    { name: "kept", persistent: { size: 10 } },
    { name: "etc", host: "/etc" },
    { name: "key", secret: "login" },
  ],
  scaling: { instances: 2 },
  scheduling: { placement: { constraints: [{ fieldName: "hostname", operator: "UNIQUE" }] } },
  containers: [
    {
      ...BOX,
      environment: { MODE: "fast" },
      endpoints: [{ name: "web-ui", hostPort: 0, protocol: ["http"] }],
      healthCheck: { http: { endpoint: "web-ui", scheme: "https" } },
      volumeMounts: ["shared", "kept", "etc", "key"].map((name) => ({ name, mountPath: name })),
    },
    {
      name: "log",
      resources: { cpus: 0.1, mem: 32 },
      image: { kind: "DOCKER", id: "log:1", pullConfig: { secret: "login" } },
      exec: { command: { argv: ["tail", "-f"] }, overrideEntrypoint: true },
      check: { exec: { command: { argv: ["true"] } } },
      linuxInfo: { seccomp: { unconfined: true }, ipcInfo: { mode: "PRIVATE", shmSize: 8 } },
      lifecycle: { killGracePeriodSeconds: 0.5 },
      volumeMounts: [{ name: "shared", mountPath: "/in", readOnly: true }],
    },
  ],
};

export const SAMPLES: readonly object[] = [
  BRIDGED,
  POD,
  { ...DATABASE, instances: 3, rimrock: { set: { replaceAfterSeconds: 60 } } },
  {
    id: "old",
    args: ["./old"],
    ports: [31_080],
    requirePorts: true,
    uris: ["/a.zip"],
    tty: true,
    check: { tcp: { portIndex: 0 } },
  },
  { id: "own", cmd: "--fast", executor: "./run", executorResources: {}, healthChecks: [{}] },
  {
    id: "user",
    ipAddress: { networkName: "lan" },
    container: { docker: { image: "a", network: "USER", portMappings: [{}] } },
  },
  {
    id: "all",
    enforceRole: true,
    apps: [{ id: "a", cmd: "./a" }],
    groups: [{ id: "sub", dependencies: ["../a"] }],
  },
];
