/** The short fields mean the same in services, jobs and runs. */
import { expect, test } from "vitest";
import { openShell } from "./shell.ts";

const BRIDGE = [{ mode: "container/bridge" }];
const SITE = { containerPath: "/site", hostPath: "/srv/site", mode: "RO" };
const docker = (fields = {}) => ({ docker: { image: "nginx:1", ...fields } });

async function open() {
  const shell = await openShell();
  const { cluster, operator } = shell;
  await cluster.until(operator.secrets.set("db", { value: Buffer.from("s3cret") }));
  const post = (path: string, body: object) => cluster.request("POST", path, body);
  const send = {
    service: (fields: object) => post("/services", { name: "a", ...fields }),
    job: (fields: object) => post("/jobs", { name: "a", ...fields }),
    run: (fields: object) => post("/runs", { name: "a", ...fields }),
  };
  return { ...shell, post, send };
}

test.for<[object, object]>([
  [
    { command: "serve", mem: "256Mi" },
    { cmd: "serve", mem: 256 },
  ],
  [{ command: ["serve", 80] }, { args: ["serve", "80"] }],
  [{ image: "nginx:1" }, { container: docker() }],
  [
    { image: "nginx:1", command: ["nginx", "-g", "daemon off;"] },
    {
      args: ["-g", "daemon off;"],
      container: docker({ parameters: [{ key: "entrypoint", value: "nginx" }] }),
    },
  ],
  [
    { image: "nginx:1", command: ["echo", "it's $HOME"], container: { type: "MESOS" } },
    { cmd: `exec 'echo' 'it'\\''s $HOME'`, container: { type: "MESOS", ...docker() } },
  ],
  [
    { image: "nginx:1", args: ["-v"], container: { docker: { forcePullImage: true } } },
    { args: ["-v"], container: docker({ forcePullImage: true }) },
  ],
  [
    { command: "serve", ports: ["http", "dns/udp"] },
    { cmd: "serve", portDefinitions: [{ name: "http" }, { name: "dns", protocol: "udp" }] },
  ],
  [
    { command: "serve", ports: [31_080] },
    { cmd: "serve", portDefinitions: [{ port: 31_080 }], requirePorts: true },
  ],
  [
    { cmd: "serve", ports: [10_080] },
    { cmd: "serve", portDefinitions: [{ port: 10_080 }] },
  ],
  [
    { image: "nginx:1", ports: ["http"] },
    { container: docker(), portDefinitions: [{ name: "http" }] },
  ],
  [
    { image: "nginx:1", ports: [80, "31443:443", { name: "dns", port: 53, protocol: "udp" }] },
    {
      networks: BRIDGE,
      rimrock: { portVariable: "container" },
      container: {
        ...docker(),
        portMappings: [
          { containerPort: 80 },
          { containerPort: 443, hostPort: 31_443 },
          { containerPort: 53, name: "dns", protocol: "udp" },
        ],
      },
    },
  ],
  [
    { image: "nginx:1", ports: [31_080], networks: [{ mode: "host" }] },
    { container: docker(), portDefinitions: [{ port: 31_080 }], requirePorts: true },
  ],
  [
    {
      command: "serve",
      env: { KEY: { secret: "db" } },
      volumes: [
        { name: "data", size: "1G", path: "/var/data" },
        "/srv/site:/site:ro",
        { secret: "db", path: "key" },
      ],
    },
    {
      cmd: "serve",
      env: { KEY: { secret: "db" } },
      secrets: { db: { source: "db" } },
      container: {
        type: "MESOS",
        volumes: [
          { containerPath: "data", mode: "RW", persistent: { size: 1024 } },
          SITE,
          { containerPath: "key", secret: "db" },
          { containerPath: "/var/data", hostPath: "data", mode: "RW" },
        ],
      },
    },
  ],
])("a service with %j is stored as its long form", async ([short, long]) => {
  const { post, send } = await open();
  const first = await post("/services?anyway=true", { id: "a", instances: 0, ...long });
  expect(first.status, first.text).toBe(200);
  const second = await send.service({ kind: "Service", $schema: "x", instances: 0, ...short });
  expect(second.json?.plan.services, second.text).toMatchObject([{ id: "/a", action: "none" }]);
});

test.for(["service", "job", "run"] as const)(
  "one task description starts as a %s",
  async (kind) => {
    const { cluster, operator, send } = await open();
    const { status, text } = await send[kind]({
      kind,
      image: "nginx:1",
      command: "serve",
      cpus: 0.5,
      mem: "64M",
      env: { MODE: 1, KEY: { secret: "db" } },
      ports: ["http"],
      volumes: ["/srv/site:/site:ro", { secret: "db", path: "key" }],
    });
    expect(status, text).toBeLessThan(300);
    if (kind === "job") await cluster.until(operator.jobs.run("a"));
    await cluster.advance(3_000);
    const [{ info }] = cluster.tasks();
    const resource = (name: string) => info.resources.find((each) => each.name === name);
    const port = String(resource("ports").ranges.range[0].begin);
    expect([resource("cpus").scalar.value, resource("mem").scalar.value]).toEqual([0.5, 64]);
    expect(info.command).toMatchObject({ shell: true, value: "serve" });
    expect(info.command.environment.variables).toEqual(
      expect.arrayContaining([
        expect.objectContaining({ name: "MODE", value: "1" }),
        expect.objectContaining({ name: "PORT_HTTP", value: port }),
        expect.objectContaining({ name: "KEY", type: "SECRET" }),
      ]),
    );
    expect(info.container.docker?.image ?? info.container.mesos.image.docker.name).toBe("nginx:1");
    expect(info.container.volumes).toMatchObject([
      { host_path: "/srv/site", container_path: "/site", mode: "RO" },
      { container_path: "key", source: { type: "SECRET" } },
    ]);
  },
);

test("a run needs no command with an image, and the tasks of a group get their own ports", async () => {
  const { cluster, post } = await open();
  const tasks = [
    { image: "example.com:5000/team/web:1", ports: ["http"] },
    { command: "serve", ports: [31_080, "admin"] },
  ];
  expect((await post("/runs", { tasks })).status).toBe(201);
  await cluster.advance(3_000);
  const [web, serve] = cluster.tasks().map(({ info }) => info);
  const ports = ({ command }) => command.environment.variables.find(({ name }) => name === "PORTS");
  expect([web.name, web.command.shell, web.command.value]).toEqual(["web", false, undefined]);
  const all = [web, serve].flatMap((task) => ports(task).value.split(","));
  expect([new Set(all).size, all[1]]).toEqual([3, "31080"]);
});

test("a job's stored definition can be saved again unchanged", async () => {
  const { cluster, operator, post, send } = await open();
  for (const fields of [
    { command: "serve", ports: ["http", 31_080] },
    { image: "nginx:1", ports: [31_080], networks: [{ mode: "host" }] },
    { image: "nginx:1", command: ["a", "b"], ports: [80], volumes: [{ secret: "db", path: "k" }] },
  ]) {
    expect((await send.job(fields)).status).toBe(200);
    const { definition } = await cluster.until(operator.jobs.get("a"));
    expect((await post("/jobs", definition)).json.jobs).toMatchObject([{ action: "none" }]);
  }
});

const ALL = "service job run";

test.for<[string, object, string]>([
  ["service job", { cmd: "b" }, "command: conflicts with 'cmd'; give either 'command' or 'cmd'"],
  ["service job", { args: ["b"] }, "command: conflicts with 'args'"],
  [
    "service job",
    { image: "b", container: docker() },
    "image: conflicts with 'container.docker.image'",
  ],
  [
    "service job",
    { volumes: ["/a:/a"], container: { volumes: [SITE] } },
    "volumes: conflicts with 'container.volumes'",
  ],
  [
    "service job",
    { ports: [80], container: { ...docker(), portMappings: [{}] } },
    "ports: conflicts with 'container.portMappings'",
  ],
  [
    "service job",
    { container: docker({ parameters: [{ key: "entrypoint", value: "b" }] }) },
    "command: conflicts with 'entrypoint' in 'container.docker.parameters'",
  ],
  ["service", { ports: [80], portDefinitions: [{}] }, "ports: conflicts with 'portDefinitions'"],
  ["service", { id: "b" }, "name: conflicts with 'id'"],
  [
    "run",
    { env: { A: { secret: "db" } }, secrets: { A: "db" } },
    "env.A: conflicts with 'secrets.A'",
  ],
  [
    "run",
    { volumes: [{ secret: "db", path: "k" }], secretFiles: { k: "db" } },
    "volumes[0]: conflicts with 'secretFiles'",
  ],
  [ALL, { command: "" }, "command: must not be empty"],
  ["service run", { command: null }, "command: is required"],
  [ALL, { command: [] }, "command: must not be empty"],
  [ALL, { image: "Not An Image" }, "image: must be an image name"],
  [ALL, { imag: "nginx" }, "imag: is not a known field; did you mean 'image'?"],
  [ALL, { mem: "lots" }, "mem: must be a number of MiB, or a size such as 256M"],
  [ALL, { ports: "80" }, "ports: must be a list"],
  [ALL, { ports: ["127.0.0.1:80:80"] }, "ports[0]: must be a name (http), a number"],
  [ALL, { ports: [70_000] }, "ports[0].port: got 70000, expected between 0 and 65535"],
  [
    ALL,
    { ports: ["8080:80"], networks: [{ mode: "host" }] },
    "ports[0]: the host's network cannot map one port to another",
  ],
  [ALL, { ports: ["http", "http"] }, "ports: must not repeat a name"],
  [ALL, { ports: ["53/tcp", "53/udp"] }, "ports: must not repeat a number"],
  ["service", { ports: ["http", 80] }, "ports must all have numbers, or all be names"],
  ["service job", { image: "b", ports: ["81:80", "81:90"] }, "ports: Host ports must be unique"],
  [ALL, { volumes: ["data:/data"] }, "volumes[0]: a persistent volume needs a size"],
  [ALL, { volumes: ["./site:/site"] }, "volumes[0]: './site' is not in 'files'"],
  [ALL, { volumes: ["~/site:/site"] }, "volumes[0]: the host path must be an absolute path"],
  [ALL, { volumes: ["/site"] }, "volumes[0]: must be HOST_PATH:PATH"],
  ["service", { volumes: [{ name: "data" }] }, "volumes[0].size: is required"],
  ["service job", { volumes: ["/a:/x", "/b:/x"] }, "volumes[1]: the path '/x' is already in use"],
  [
    "service",
    { volumes: [{ name: "data", size: 1, path: "/x" }, "/b:/x"] },
    "volumes: the path '/x' is already in use",
  ],
  [
    "job run",
    { volumes: [{ name: "data", size: 1 }] },
    "only a service can have a persistent volume",
  ],
  ["service job", { kind: "run" }, "this file describes a run, not a "],
  [ALL, { kind: "Deployment" }, "kind: must be '"],
  [ALL, { apiVersion: "apps/v1", kind: "Deployment" }, "Kubernetes manifest (kind Deployment)"],
  [ALL, { services: { web: {} } }, "Docker Compose file"],
  ["service", { name: "My App" }, "name: must"],
])("%s with %j is rejected", async ([kinds, fields, message]) => {
  const { send } = await open();
  for (const kind of kinds.split(" ")) {
    const { status, text } = await send[kind]({ command: "serve", ...fields });
    expect([kind, status >= 400 && status < 500, text]).toEqual([
      kind,
      true,
      expect.stringContaining(message),
    ]);
  }
});

test("Marathon's API does not read the short form", async () => {
  const { post } = await open();
  const { status, headers, json } = await post("/v2/apps", { id: "a", cmd: "serve", image: "b" });
  expect([status, json.container]).toEqual([201, undefined]);
  expect(headers.get("Warning")).toContain("'image'");
});

test.for(["service", "job"])(
  "apply accepts what %s show --yaml prints, with no change",
  async (noun) => {
    const { start, send } = await open();
    const files = [{ name: "site", base64: "YQ==" }];
    const written = { image: "nginx:1", env: { A: "1.10" }, files, volumes: ["./site:/site:ro"] };
    expect((await send[noun](written)).status).toBeLessThan(300);
    const { out } = await start(`${noun} show a --yaml`).end();
    expect(out).toBe(`kind: ${noun}
name: a
image: nginx:1
env:
  A: "1.10"
volumes:
  - ./site:/site:ro
files:
  - name: site
    base64: YQ==
`);
    const input = JSON.parse((await start(`${noun} show a --yaml --json`).end()).out);
    expect((await start("apply -f - --plan", { input }).end()).out).toMatch(
      /no changes|unchanged/i,
    );
    expect((await start(`${noun} show a --yaml --definition`).end()).code).toBe(2);
  },
);
