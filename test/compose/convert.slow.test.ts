/** `rimrock apply` of Compose files, read by the real Compose, on a cluster in memory. */
import { execSync } from "node:child_process";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { describe, expect, onTestFinished, test } from "vitest";
import { DOCKER_CAPABILITIES } from "../../worker/protocol/docker/docker-defaults.ts";
import { machine, openProject } from "../frameworks/api/project.ts";
import { requirement } from "../support/require.ts";

const compose = requirement("compose");
const web = (keys, rest = "") => `services:\n  web: {image: web, ${keys}}\n${rest}`;

async function open(text, files = {}, agents = undefined) {
  const project = await openProject(agents);
  const top = mkdtempSync(join(tmpdir(), "rimrock-compose-"));
  onTestFinished(() => rmSync(top, { recursive: true }));
  const folder = join(top, "Shop");
  const write = (path, content) => {
    mkdirSync(dirname(join(folder, path)), { recursive: true });
    writeFileSync(join(folder, path), content);
  };
  for (const [path, content] of Object.entries({ "compose.yaml": text, ...files }))
    write(path, content);
  const run = async (line, environment = {}) => {
    const how = { environment: { PATH: process.env.PATH, HOME: top, ...environment } };
    const result = await project.start(line.trim(), how).end();
    await project.cluster.advance(30_000);
    return result;
  };
  const apply = (flags = "", environment = {}) =>
    run(`apply -f ${folder}/compose.yaml ${flags}`, environment);
  const printed = async () => {
    const { out, err } = await apply("--print --json");
    expect(out, err).not.toBe("");
    return Object.fromEntries(JSON.parse(out).apps.map((app) => [app.id, app]));
  };
  return { ...project, folder, write, run, apply, printed };
}

describe.skipIf(compose.missing)(compose.title("a Compose file"), () => {
  test("every unsupported key is named with an alternative, and nothing is stored", async () => {
    const { apply, cli } = await open(
      web(
        "networks: {lan: {ipv4_address: 10.1.0.2}}, volumes: [nfs:/a], pid: host, uts: host, secrets: [key]",
        `  side: {image: side, network_mode: "service:web", volumes_from: [web]}
networks: {lan: {external: true}}
volumes: {nfs: {driver: nfs}}
secrets: {key: {file: key}}`,
      ),
      { key: "value" },
    );
    const { code, err } = await apply();
    expect([code, err.match(/(?<=error: )\S+(?=: .*; )/gm)?.sort()]).toEqual([
      1,
      [
        "networks.lan.external",
        "services.side.network_mode",
        "services.side.volumes_from",
        "services.web.networks.lan.ipv4_address",
        "services.web.pid",
        "services.web.uts",
        "volumes.nfs.driver",
      ],
    ]);
    expect((await cli("secret list")).out + (await cli("service list")).out).toBe("");
  });

  test("Docker's settings reach the agent, with Docker's defaults", async () => {
    const { apply, cluster } = await open(
      web(
        "init: true, tty: true, stdin_open: true, group_add: [video, 44], privileged: true, " +
          "sysctls: [net.core.somaxconn=1024], devices: [/dev/fuse], cap_drop: [MKNOD]",
        "  plain: {image: plain, tty: false}",
      ),
    );
    const { code, err } = await apply();
    expect([code, err]).toEqual([0, expect.not.stringContaining("no effect")]);
    const launched = cluster.tasks().map(({ info: { container } }) => {
      const { image, parameters } = container.docker;
      return [image, parameters.slice(1).map(({ key, value }) => `${key}=${value}`)];
    });
    expect(Object.fromEntries(launched)).toEqual({
      plain: ["rimrock.docker-defaults="],
      web: [
        ...["rimrock.docker-defaults=", "init=true", "tty=true", "interactive=true"],
        ...["group-add=video", "group-add=44", "sysctl=net.core.somaxconn=1024", "cap-drop=MKNOD"],
        expect.stringMatching(/^device=\/dev\/fuse/),
        "privileged=true",
      ],
    });
  });

  test.for([
    ["privileged: true", "--docker-allow-privileged"],
    ["cap_add: [NET_ADMIN]", "--allowed-capabilities"],
    ["network_mode: host, sysctls: {net.core.somaxconn: 9}", "set it on the machine"],
  ])("%s is rejected where no agent allows it, and nothing is stored", async ([keys, advice]) => {
    const agent = machine("a", 8, {
      lacks: ["privileged"],
      allowedCapabilities: DOCKER_CAPABILITIES,
    });
    const { apply, cli } = await open(web(keys), {}, [agent]);
    for (const flags of ["--dry-run", ""]) {
      const { code, out, err } = await apply(flags);
      expect([code, out + err]).toEqual([1, expect.stringContaining(advice)]);
    }
    expect((await cli("service list")).out).toBe("");
  });

  test("GPUs are requested by count, and other devices are rejected", async () => {
    const reserving = (device) => `deploy: {resources: {reservations: {devices: [${device}]}}}`;
    const { apply, printed, write } = await open(
      web(
        `${reserving("{capabilities: [gpu], count: 2}")}, x-rimrock: {gpuModel: a100}`,
        `  all: {image: all, ${reserving("{capabilities: [gpu], count: all}")}}`,
      ),
    );
    expect(await printed()).toMatchObject({ web: { gpus: 2, gpuModel: "a100" }, all: { gpus: 1 } });
    expect((await apply("--print")).err).toContain("it gets 1 free GPU");
    write("compose.yaml", web(reserving("{capabilities: [tpu], count: 1}")));
    expect((await apply()).err).toContain("asks for devices other than GPUs");
  });

  test("CDI names of GPUs count as GPUs, and other kinds get their own advice", async () => {
    const cdi = (ids) =>
      `deploy: {resources: {reservations: {devices: [{driver: cdi, capabilities: [gpu], device_ids: [${ids}]}]}}}`;
    const { apply, printed, write } = await open(
      web(
        "devices: [nvidia.com/gpu=all]",
        `  two: {image: two, ${cdi("nvidia.com/gpu=0, nvidia.com/gpu=1")}}
  twice: {image: twice, devices: [nvidia.com/gpu=0], ${cdi("nvidia.com/gpu=0, nvidia.com/gpu=all")}}
  both: {image: both, devices: [nvidia.com/gpu=all], gpus: [{count: 3}]}
  amd: {image: amd, network_mode: host, devices: [amd.com/gpu=0, /dev/fuse]}`,
      ),
    );
    const apps = await printed();
    const each = (read) => Object.fromEntries(Object.values(apps).map((it) => [it.id, read(it)]));
    expect(each((it) => it.gpus)).toEqual({ web: 1, two: 2, twice: 1, both: 3, amd: 1 });
    expect(
      each((it) => it.container.docker.parameters.filter(({ key }) => key === "device")),
    ).toMatchObject({ web: [], amd: [{ value: "/dev/fuse:/dev/fuse:rwm" }] });
    expect((await apply("--print")).err).toContain("services.web.devices: it gets 1 free GPU");
    for (const keys of ["devices: [example.com/fuse=0]", cdi("example.com/fuse=0")]) {
      write("compose.yaml", web(keys));
      expect((await apply()).err.match(/error: services.*/g)).toEqual([
        expect.stringContaining("replace it with x-rimrock: {devices: {example.com/fuse: 1}}"),
      ]);
    }
    write("compose.yaml", web(cdi("'0'")));
    expect((await apply()).err).toContain("'0' is not a CDI name");
  });

  test("keys without an effect, and data that would be lost, get a warning", async () => {
    const { apply, cluster } = await open(
      web(
        'dns: 192.0.2.1, logging: {driver: none}, ports: ["127.0.0.1:5:5"], volumes: [./site:/site], user: $NOBODY',
        "  db: {image: 'postgres:17'}",
      ),
      { "site/index.html": "" },
    );
    const { code, out, err } = await apply("--dry-run");
    expect([code, cluster.tasks()]).toEqual([0, []]);
    expect(out).toContain("/shop/web");
    for (const text of [
      "services.web.dns: has no effect",
      "services.web.logging: has no effect",
      "rimrock port-forward /shop/web 5",
      "site is copied, and writes to it are lost",
      'The "NOBODY" variable is not set',
      "services.db.volumes: without a volume",
    ])
      expect(err).toContain(text);
  });

  test.for([
    [web("portz: []"), "Compose cannot read"],
    [web("profiles: [debug]"), "services: none is enabled"],
    [web("", "  Web: {image: a}"), "would have the same ID as Web"],
    [web("x-rimrock: {hots: []}"), /service web: .*hots/],
    [web("x-rimrock: {hosts: [a.example]}"), "needs the service's port"],
    [web("volumes: [./a.conf:/a.conf:ro]"), "a.conf does not exist"],
    [web("cap_add: [FLY]"), /service web: .*cap-add=FLY/],
    [web("tmpfs: ['/run:bind']"), /service web: .*'tmpfs' cannot be/],
    [web("secrets: [a]", "secrets: {a: {file: gone}}"), "gone cannot be read (ENOENT)"],
    [web("secrets: [a]", "secrets: {a: {environment: A}}"), "the variable A must have 1 to"],
    [web("mem_reservation: 1t"), "cannot run on this cluster"],
  ])("%j is rejected", async ([text, message]) => {
    const { apply, cluster } = await open(text);
    const { code, err } = await apply();
    expect(err).toMatch(message);
    expect([code, cluster.tasks()]).toEqual([1, []]);
  });

  test("without Compose, the message says how to install it", async () => {
    const { apply } = await open(web(""));
    expect((await apply("", { PATH: "/nowhere" })).err).toContain("docker.com/compose/install");
  });

  test("names, limits, updates and steps are converted", async () => {
    const { printed } = await open(
      web(
        `links: ["my_db:pg"], expose: [80], x-rimrock: {hosts: [a.example], cpus: 2},
    depends_on: {tasks: {condition: service_completed_successfully}}`,
        `  my_db: {image: db, container_name: Main, volumes: [data:/data], mem_limit: 32m}
  tasks: {image: web}
  seed: {image: web, restart: "no"}
  dev: {image: web, restart: "no", ports: ["53:53/udp"]}
volumes: {data: }`,
      ),
    );
    const apps = await printed();
    expect(apps).toMatchObject({
      web: {
        cpus: 2,
        ports: [{ port: 80 }],
        resourceLimits: { mem: "unlimited" },
        dependencies: ["my-db", "tasks-service"],
        rimrock: { hosts: ["a.example"] },
      },
      "my-db": {
        mem: 32,
        resourceLimits: { mem: 32 },
        upgradeStrategy: { minimumHealthCapacity: 0, maximumOverCapacity: 0 },
        rimrock: { aliases: ["my_db", "main", "pg"], offline: "always" },
      },
      dev: { rimrock: { publish: [{ port: 53, protocol: "udp" }] } },
    });
    expect(
      Object.keys(apps)
        .filter((id) => apps[id].rimrock.restart === "no")
        .sort(),
    ).toEqual(["dev", "seed", "tasks-service"]);
  });

  test("relative paths are copied, and absolute ones are on the agent", async () => {
    const { printed } = await open(
      web("volumes: [../conf:/conf, /etc/hosts:/hosts], env_file: a.env"),
      {
        "../conf/a": "",
        "a.env": "",
      },
    );
    expect((await printed()).web).toMatchObject({
      files: ["../conf:mounts/0-conf"],
      volumes: [{ hostPath: "./mounts/0-conf" }, { hostPath: "/etc/hosts" }],
    });
  });

  test("variables that look like large numbers stay text", async () => {
    const env = {
      COMMIT: "12e45678",
      KEY: `0x${"12ab".repeat(10)}`,
      ZIP: "01234",
      ID: "9".repeat(30),
    };
    const { printed } = await open(web(`environment: ${JSON.stringify(env)}`));
    expect((await printed()).web.env).toEqual(env);
  });

  test("a folder that Compose has filled with data is a volume, unless it is read-only", async () => {
    const { printed } = await open(
      web("volumes: [./pg:/var/lib/postgresql, ./state/a:/a, ./state/b:/b:ro]"),
      { "pg/PG_VERSION": "17", "state/a/x": "", "state/b/x": "", ".gitignore": "state" },
    );
    expect((await printed()).web.volumes.map((it) => "shared" in it)).toEqual([true, true, false]);
  });

  test("sources and a build's output are copied, wherever they are mounted", async () => {
    const { printed, folder } = await open(web("volumes: [./db:/app/db, ./dist:/site]"), {
      "db/schema.rb": "",
      "dist/index.html": "",
      ".gitignore": "dist",
    });
    execSync("git init -q && git add .", { cwd: folder });
    expect((await printed()).web.files).toHaveLength(2);
  });

  test("placeholders in git, or a name like public, do not turn data into a copy", async () => {
    const { printed, folder, write } = await open(
      web("volumes: [./data:/data, ./public:/app/uploads]"),
      { "data/uploads/.gitkeep": "", "data/README.md": "" },
    );
    execSync("git init -q && git add .", { cwd: folder });
    write("public/photo.jpg", "");
    expect((await printed()).web.files).toEqual([]);
  });

  test("a missing folder stays a volume after Compose has filled it locally", async () => {
    const { apply, write, volumes, launched } = await open(web("volumes: [./data:/kept]"));
    await apply();
    write("data/local.db", "other data");
    expect((await apply()).out).toContain("No changes");
    expect([(await volumes()).length, launched.length]).toEqual([1, 1]);
  });

  test("only a changed secret restarts its services, and a plan stores none", async () => {
    const { apply, write, launched, cli } = await open(
      web("secrets: [key]", "  other: {image: a}\nsecrets: {key: {file: key}}"),
      { key: "first value" },
    );
    expect([(await apply("--dry-run")).code, (await cli("secret list")).out]).toEqual([0, ""]);
    await apply();
    await apply();
    expect(launched).toHaveLength(2);
    write("key", "second value");
    expect(JSON.stringify(await apply())).not.toContain("second value");
    expect(launched).toHaveLength(3);
  });

  test("files are merged in order, and only a directory adds its override by itself", async () => {
    const { run, apply, folder } = await open(
      `\ufeff${web("ports: [80]").replaceAll("\n", "\r\n")}`,
      {
        "compose.override.yaml": "services: {web: {image: other, ports: !reset []}}",
      },
    );
    expect((await apply("--print")).out).toContain("image: web");
    const merged = await apply(`-f ${folder}/compose.override.yaml --print`);
    expect(merged.out).toMatch(/image: other.*ports: \[\]/s);
    expect((await run(`apply -f ${folder} --print`)).out).toBe(merged.out);
  });
});
