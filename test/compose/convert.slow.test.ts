/** `rimrock apply` of Compose files, read by the real Compose, on a cluster in memory. */
import { describe, expect, test } from "vitest";
import { DOCKER_CAPABILITIES } from "../../worker/protocol/docker/docker-defaults.ts";
import { machine } from "../frameworks/api/project.ts";
import { requirement } from "../support/require.ts";
import { open, web } from "./in-memory.ts";

const compose = requirement("compose");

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
      return [
        /\/(\w+)@/.exec(image)[1],
        parameters.slice(1).map(({ key, value }) => `${key}=${value}`),
      ];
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

  test("keys without an effect get a warning", async () => {
    const { apply, cluster } = await open(
      web("dns: 192.0.2.1, logging: {driver: none}, user: $NOBODY"),
    );
    const { code, out, err } = await apply("--dry-run");
    expect([code, cluster.tasks()]).toEqual([0, []]);
    expect(out).toContain("/shop/web");
    for (const text of [
      "services.web.dns: has no effect",
      "services.web.logging: has no effect",
      'The "NOBODY" variable is not set',
    ])
      expect(err).toContain(text);
  });

  test.for([
    [web("portz: []"), "Compose cannot read"],
    [web("profiles: [debug]"), "services: none is enabled"],
    [web("", "  Web: {image: a}"), "would have the same ID as Web"],
    [web("x-rimrock: {hots: []}"), /service web: .*hots/],
    [web("x-rimrock: {hosts: [a.example]}"), "needs the service's port"],
    [web("ports: ['127.0.0.1::80']"), "needs a number, like 127.0.0.1:8080:80"],
    [web("ports: ['9:9/sctp']"), "sctp is not supported"],
    [web("network_mode: none, x-rimrock: {hosts: [a.example]}"), "conflicts with network_mode"],
    [web("volumes: [./a.conf:/a.conf:ro]"), "a.conf does not exist"],
    [web("cap_add: [FLY]"), /service web: .*cap-add=FLY/],
    [web("tmpfs: ['/run:bind']"), /service web: .*'tmpfs' cannot be/],
    [web("secrets: [a]", "secrets: {a: {file: gone}}"), "gone cannot be read (ENOENT)"],
    [web("secrets: [a]", "secrets: {a: {environment: A}}"), "the variable A must have 1 to"],
    [
      web("volumes: [/var/run/docker.sock:/d:ro]"),
      /docker.sock cannot be honored.*x-rimrock.hosts/,
    ],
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
        networks: [{ links: { pg: "my-db" } }],
        resourceLimits: { mem: "unlimited" },
        dependencies: ["my-db", "tasks-service"],
        rimrock: { hosts: ["a.example"] },
      },
      "my-db": {
        mem: 32,
        resourceLimits: { mem: 32 },
        upgradeStrategy: { minimumHealthCapacity: 0, maximumOverCapacity: 0 },
        networks: [{ segments: [{ name: "shop_default", aliases: ["my_db", "main"] }] }],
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

  test("a file in YAML's flow style is recognized", async () => {
    const { printed } = await open("# one line\n{name: shop, services: {web: {image: web}}}");
    expect(Object.keys(await printed())).toEqual(["web"]);
  });

  test("services of an inactive profile, or not named by --service, are left alone", async () => {
    const file = (version) => `x-a: &a {image: a, environment: {V: ${version}}}
services:
  db: *a
  web: {<<: *a, depends_on: [db]}
  cron: *a
  debug: {<<: *a, profiles: [debug]}`;
    const { apply, write, services } = await open(file(1));
    const versions = async () => {
      const ids = (await services.list()).services.map(({ id }) => id);
      const all = await Promise.all(ids.map((id) => services.definition(id)));
      return all.map(({ id, env }) => `${id.slice(6)} ${env.V}`).join();
    };
    await apply("--service debug");
    expect(await versions()).toBe("debug 1");
    await apply();
    write("compose.yaml", file(2));
    await apply("--service web");
    expect(await versions()).toBe("cron 1,db 2,debug 1,web 2");
    write("compose.yaml", file(3).replace("  cron: *a\n", ""));
    await apply("--yes");
    expect(await versions()).toBe("db 3,debug 1,web 3");
    expect((await apply("--service wbe")).err).toContain("no such service: wbe");
  });

  test("files are merged in order, and only a directory adds its override by itself", async () => {
    const { run, apply, folder } = await open(
      `\ufeff${web("ports: [80]").replaceAll("\n", "\r\n")}`,
      {
        "compose.override.yaml": "services: {web: {image: other, ports: !reset []}}",
      },
    );
    expect((await apply("--print")).out).toContain("/web@sha256:");
    const merged = await apply(`-f ${folder}/compose.override.yaml --print`);
    expect(merged.out).toMatch(/\/other@.*ports: \[\]/s);
    expect((await run(`apply -f ${folder} --print`)).out).toBe(merged.out);
  });
});
