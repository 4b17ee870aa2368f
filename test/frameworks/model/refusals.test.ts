import { expect, test } from "vitest";
import { changeFile } from "../../../worker/frameworks/services/model/changes.ts";
import { refusalText } from "../../../worker/frameworks/task/refusal.ts";
import { marathon, read, refusalOf, rimrock, treeOf } from "./definitions.ts";
import { BOX, BRIDGE, DATA, DATABASE, WEB } from "./samples.ts";

const named = (length: number) => Array.from({ length }, (_, at) => ({ name: `n${at}` }));
const bridged = (...endpoints: object[]) => ({
  networks: BRIDGE,
  containers: [{ ...BOX, endpoints }],
});

const docker = (more: object) => ({ container: { docker: { image: "a", ...more } } });
const volume = (more: object) => ({
  container: { type: "MESOS", volumes: [{ ...DATA, ...more }] },
});
const external = (provider: string) =>
  volume({ persistent: null, external: { name: "a", provider } });
const constraint = (...parts: string[]) => ({ constraints: [parts] });
const single = { labels: { MARATHON_SINGLE_INSTANCE_APP: "true" } };

test.each<[string, object]>([
  ["400 /id error.path.missing", { id: null }],
  ["400 /instances error.expected.jsnumber", { instances: "2", cpus: 0 }],
  ["400 /instances error.expected.int", { instances: 1.5 }],
  ["400 /env error.expected.jsobject", { env: [] }],
  ["400 /env/A error.expected.jsstring", { env: { A: 1 } }],
  ["400 /healthChecks(0)/intervalSeconds", { healthChecks: [{ intervalSeconds: 0.1 }] }],
  ["422 /id must fully match", { id: "Web" }],
  ["422 /id must fully match", { id: "a_b" }],
  ["422 /id must not end with", { id: "a/tasks" }],
  ["422 /id Path must contain", { id: "/" }],
  ["422 /id must not be longer", { id: "a".repeat(180) }],
  ["422 /cmd must not be an empty string", { cmd: "x" }],
  ["422 /cmd must be valid Unicode", { cmd: "a\0b" }],
  ["422 / AppDefinition must either", { args: ["a"] }],
  ["422 / AppDefinition must either", { cmd: null }],
  ["422 /cpus got 0.0, expected 0.001 or more", { cpus: 0 }],
  ["422 /resourceLimits/mem resource limit must be greater", { resourceLimits: { mem: 127 } }],
  ["422 /env/A/secret references an undefined", { env: { A: { secret: "constructor" } } }],
  ["422 /secrets/a/source must not be empty", { secrets: { a: { source: "" } } }],
  ["422 /constraints(0) Each constraint", constraint("a")],
  ["422 /constraints(0) operator must be", constraint("a", "NEAR")],
  ["422 /constraints(0) UNIQUE does not", constraint("a", "UNIQUE", "b")],
  ["422 /constraints(0) MAX_PER requires", constraint("a", "MAX_PER")],
  ["422 /constraints(0) GROUP_BY takes", constraint("a", "GROUP_BY", "0")],
  ["422 /constraints(0) is not a valid regular", constraint("a", "LIKE", "(")],
  ["422 /constraints(0) IS only supports", constraint("a", "IS", "{a}")],
  [
    "422 /acceptedResourceRoles acceptedResourceRoles can",
    { role: "*", acceptedResourceRoles: ["a"] },
  ],
  ["422 /role A team name", { role: "-a" }],
  ["422 /uris may not be set", { uris: ["/a"], fetch: [{ uri: "/b" }] }],
  ["422 /fetch(0)/destPath", { fetch: [{ uri: "/b", destPath: "../b" }] }],
  ["422 /storeUrls the artifact store is not", { storeUrls: ["a"] }],
  ["422 / ports must be unique", { ports: [80, 80] }],
  ["422 / cannot specify both ports", { ports: [80], portDefinitions: [{ port: 81 }] }],
  ["422 / cannot specify both an IP", { ports: [80], ipAddress: {} }],
  ["422 /portDefinitions Port names", { portDefinitions: [{ name: "a" }, { name: "a" }] }],
  ["422 / must not specify both", { ...docker({ network: "HOST" }), networks: BRIDGE }],
  ["422 /networks Network name must", { networks: [{}] }],
  ["422 /networks May specify a single", { networks: [{ mode: "host" }, ...BRIDGE] }],
  ["422 /networks must not have more than 16", { networks: named(17) }],
  [
    "422 /container/portMappings(0)/networkNames must be a single item",
    { networks: named(2), container: { type: "MESOS", portMappings: [{ hostPort: 0 }] } },
  ],
  ["422 /container/docker not defined; specify an image", { container: {} }],
  ["422 /container/appc AppC", { container: { appc: {} } }],
  ["422 /container/docker/network unsupported", docker({ network: "NONE" })],
  ["422 /container/docker/image must be an image name", docker({ image: "A B" })],
  ["422 /container/docker/credential must be empty", docker({ credential: {} })],
  [
    "422 /container/docker/parameters the Docker",
    docker({ parameters: [{ key: "link", value: "db" }] }),
  ],
  ["422 /tty a terminal", { ...docker({}), tty: true }],
  ["422 /container/volumes(0)/containerPath value must", volume({ containerPath: "a/b" })],
  ["422 /container/volumes(0)/mode does not equal RW", volume({ mode: "RO" })],
  ["422 /container/volumes(0)/persistent Only", volume({ persistent: { size: 1, maxSize: 2 } })],
  ["422 /container/volumes(0)/external CSI", external("csi")],
  ["422 /container/volumes(0)/external external volumes are not", external("dvdi")],
  ["422 /role Resident apps", { ...DATABASE, role: "*" }],
  ["422 / unreachableStrategy must be disabled", { ...DATABASE, unreachableStrategy: {} }],
  ["expected 0.0", { ...DATABASE, upgradeStrategy: { maximumOverCapacity: 1 } }],
  ["got 2.0, expected between 0.0 and 1.0", { upgradeStrategy: { minimumHealthCapacity: 2 } }],
  ["422 / Single instance app", { ...single, instances: 2 }],
  ["422 /unreachableStrategy inactive", { unreachableStrategy: { inactiveAfterSeconds: 1 } }],
  ["422 /healthChecks(0) Health check port", { healthChecks: [{ portIndex: 1 }] }],
  ["422 /healthChecks(0) must specify either", { healthChecks: [{ port: 1, portIndex: 0 }] }],
  ["422 /readinessChecks(0)/portName No port", { readinessChecks: [{}] }],
  ["422 /executor must not have control", { executor: "a\nb" }],
  ["422 /check Only one of", { check: {} }],
  ["422 /instances must be 1", { instances: 2, rimrock: { everyAgent: true } }],
  ["422 /instances got 257", { instances: 257, rimrock: { set: true } }],
])("an app is refused with %s", (line, fields) => {
  expect(refusalOf(changeFile({ ...WEB, ...fields }, marathon()))).toContain(line);
});

const box = (more: object) => ({ containers: [{ ...BOX, ...more }] });

test.each<[string, object]>([
  ["422 /containers must not be empty", { containers: [] }],
  ["422 /containers container names", { containers: [BOX, BOX] }],
  ["422 /containers(0)/endpoints(0)/containerPort is required", bridged({ name: "a" })],
  [
    "422 /containers(0)/endpoints(0)/networkNames must name",
    bridged({ name: "a", containerPort: 80, networkNames: ["x"] }),
  ],
  [
    "422 / container ports must be unique",
    bridged({ name: "a", containerPort: 80 }, { name: "b", containerPort: 80 }),
  ],
  ["422 /linuxInfo/ipcInfo/shmSize", { linuxInfo: { ipcInfo: { mode: "PRIVATE", shmSize: 1 } } }],
  ["422 /environment/1A must contain only", { environment: { "1A": "" } }],
  ["422 /volumes(0) volume must be referenced", { volumes: [{ name: "a" }] }],
  ["400 /containers(0)/resources error.path.missing", box({ resources: null })],
  ["422 /containers(0) must have an exec", box({ exec: null })],
  ["422 /containers(0)/resourceLimits limits are not", box({ resourceLimits: {} })],
  ["422 /containers(0)/image/kind AppC", box({ image: { kind: "APPC", id: "a" } })],
  ["422 /containers(0)/healthCheck/tcp/endpoint", box({ healthCheck: { tcp: { endpoint: "a" } } })],
  [
    "422 /containers(0)/volumeMounts(0)/name",
    box({ volumeMounts: [{ name: "a", mountPath: "a" }] }),
  ],
  ["422 / endpoint names", box({ endpoints: [{ name: "a" }, { name: "a" }] })],
])("a pod is refused with %s", (line, fields) => {
  expect(refusalOf(changeFile({ id: "pod", ...box({}), ...fields }, marathon()))).toContain(line);
});

test.each<[string, object]>([
  ["at most one Mesos", { healthChecks: [{ protocol: "MESOS_TCP" }, { protocol: "MESOS_HTTP" }] }],
  ["expected less than 1", { readinessChecks: [{ portName: "default", intervalSeconds: 1 }] }],
  ["GPU resources only", { ...docker({}), gpus: 1 }],
])(
  "only Marathon's dialect refuses with '%s', unless the stored app is like that",
  (line, fields) => {
    const app = { ...WEB, ...fields };
    expect(refusalOf(changeFile(app, marathon()))).toContain(line);
    expect(refusalOf(changeFile(app, marathon(treeOf(app))))).toBe("accepted");
  },
);

test.each<[string, object]>([
  ["cpu: is not a known field; did you mean 'cpus'?", { cpu: 1 }],
  ["memory: is not a known field; did you mean 'mem'?", { memory: 1 }],
  [
    "healthChecks[0].pth: is not a known field; did you mean 'path'?",
    { healthChecks: [{ pth: "/" }] },
  ],
  ["did you mean 'deadlineSeconds'?", { rimrock: { deadline: 1 } }],
  ["not allowed with host-networking", docker({ portMappings: [{}] })],
])("only our dialect says: %s", (sentence, fields) => {
  const strict = changeFile({ ...WEB, ...fields }, rimrock());
  expect(strict.ok || refusalText(strict.error)).toContain(sentence);
  expect(refusalOf(changeFile({ ...WEB, ...fields }, marathon()))).toBe("accepted");
});

test.each([{ app: WEB }, { apps: [WEB] }])(
  "a saved answer of /v2 is referred to import",
  (file) => {
    expect(refusalOf(changeFile(file, rimrock()))).toContain("use 'rimrock service import'");
  },
);

const many = (count: number, value: unknown, name = "V") =>
  Object.fromEntries(Array.from({ length: count }, (_, index) => [name + index, value]));

test("a definition of 1 MB is accepted if its tasks can be launched; limits count bytes", () => {
  const refusal = (file: object) => refusalOf(changeFile({ ...WEB, ...file }, marathon()));
  const env = many(9, "é".repeat(65_000));
  expect(read({ ...WEB, env })).toMatchObject({ env });
  expect(refusal({ env: { A: "é".repeat(65_001) } })).toContain("/env/A is longer than 130000");
  expect(refusal({ labels: { a: "é".repeat(600_000) } })).toContain("the limit is 1200000");
  expect(refusal({ labels: many(400, "", "x".repeat(400)) })).toContain(
    "MARATHON_APP_LABELS would",
  );
  const containers = [BOX, { ...BOX, name: "second" }];
  expect(refusal({ environment: env, containers })).toContain(
    "The tasks of one instance, including",
  );
});

test("a refusal stays short, however much is wrong", () => {
  const refusal = refusalOf(
    changeFile({ ...WEB, env: many(100, "", "x".repeat(2_000)) }, marathon()),
  );
  expect(refusal.length).toBeLessThan(12_000);
});
