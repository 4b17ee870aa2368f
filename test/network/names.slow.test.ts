/** Names inside the tasks of default root agents, with glibc, musl, busybox and dig. */
import { execFileSync } from "node:child_process";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { defined } from "../../worker/std/assert.ts";
import { says } from "../e2e/harness.ts";
import { requirement } from "../support/require.ts";
import { type Machine, PATH } from "../workloads/machine.ts";
import { OUTSIDE, TestBed } from "./bed.ts";

const needs = [requirement("test-bed"), requirement("docker"), requirement("name-clients")];
const missing = needs.find((it) => it.missing);

/** Prints a name's first IPv4 address. */
const LOOKUP_C = `#include <arpa/inet.h>
#include <netdb.h>
#include <stdio.h>
int main(int count, char **words) {
  struct addrinfo hints = {.ai_family = AF_INET}, *found;
  if (getaddrinfo(words[1], 0, &hints, &found)) return 1;
  return puts(inet_ntoa(((struct sockaddr_in *)found->ai_addr)->sin_addr)) < 0;
}`;

/** An image with a static busybox (glibc) and the musl client, for Docker and for `cgroups`. */
const MAKE_IMAGE = `mkdir -p /tmp/image/bin /tmp/image/etc /srv/images; cd /tmp/image
cp "$(command -v busybox)" /usr/local/bin/musl-lookup bin/; bin/busybox --install bin
echo root:x:0:0::/:/bin/sh >etc/passwd; tar -cf /tmp/image.tar .
docker() { curl -sSf --unix-socket /run/docker.sock "$@"; }
docker -X POST -T /tmp/image.tar 'http://d/images/create?fromSrc=-&repo=box&tag=latest'
docker -o /srv/images/box.tar http://d/images/box:latest/get
docker --json '{"Name": "team"}' http://d/networks/create`;

/** Runs each script that appears in its sandbox, so that tests need no control plane. */
const OBEY = `cd $MESOS_SANDBOX; touch ready-$NAME; while :; do
  if [ -e do ]; then mv do doing; sh doing >out 2>&1; mv out done; fi; sleep 0.1; done`;

const box = { image: "box" };
const TASKS = {
  plain: {},
  image: { container: { type: "MESOS", docker: box } },
  cni: { container: { type: "MESOS" }, networks: [{ mode: "container/bridge" }] },
  "cni-image": {
    container: { type: "MESOS", docker: box },
    networks: [{ mode: "container/bridge" }],
  },
  "docker-host": { container: { type: "DOCKER", docker: box } },
  "docker-bridge": {
    container: { type: "DOCKER", docker: box },
    networks: [{ mode: "container/bridge" }],
  },
  "docker-user": {
    container: { type: "DOCKER", docker: box },
    networks: [{ mode: "container", name: "team" }],
  },
};
const KINDS = [...Object.keys(TASKS), "pod"];

describe.skipIf(missing)((missing ?? defined(needs[0], "a need")).title("names in tasks"), () => {
  const bed = new TestBed({
    agentFlags: (machine) => [
      ...(machine === node ? ["--attributes", "name:first"] : []),
      ...(machine === dbNode ? ["--dns", "0.0.0.0:8053"] : []),
      ...["--docker-registry", "/srv/images", "--docker-socket", "/run/docker.sock"],
      // The machine's disk is an overlay, which cannot hold another one.
      ...["--docker-store-dir", "/run/images"],
    ],
    prepare,
  });
  const [node, dbNode, busyNode] = bed.nodes;
  const sandboxes = new Map<string, string>();

  async function prepare(machine: Machine): Promise<void> {
    if (machine === busyNode) {
      const flags = ["--no-daemon", "--conf-file=/dev/null"];
      await says(machine.start(["dnsmasq", ...flags], { PATH }), /started/);
    }
    if (machine !== node) return;
    const program = machine.pathOf("/usr/local/bin/musl-lookup");
    execFileSync("musl-gcc", ["-static", "-xc", "-o", program, "-"], { input: LOOKUP_C });
    machine.write("/etc/resolv.conf", hostFile(bed.control.address));
    const daemon = machine.start(["dockerd", "--data-root=/run/data"], { PATH });
    await says(daemon, /API listen on/);
    await machine.sh(MAKE_IMAGE);
  }

  const hostFile = (server: string) =>
    `search example.test\noptions rotate attempts:2\nnameserver ${server}\n`;

  function app(name: string, on: Machine, more: object = {}) {
    const constraints = [["hostname", "IS", on.name]];
    return {
      id: `/shop/${name}`,
      cmd: OBEY,
      env: { NAME: name },
      cpus: 0.1,
      mem: 64,
      constraints,
      ...more,
    };
  }

  async function deploy(definition: object): Promise<void> {
    bed.control.write("/tmp/service.json", JSON.stringify(definition));
    await bed.sh("rimrock service deploy /tmp/service.json --wait").catch((cause) => {
      throw new Error(`${cause}\n${bed.logs()}`);
    });
  }

  async function inTask(name: string, script: string, on: Machine = node): Promise<string> {
    const find = `find /var/lib/rimrock-agent/slaves -name ready-${name} -printf %h -quit`;
    const sandbox =
      sandboxes.get(name) ?? (await bed.eventually(name, async () => (await on.sh(find)) || false));
    sandboxes.set(name, sandbox);
    const run = `cd ${sandbox}; printf %s "$SCRIPT" >next; mv next do
      until [ -e done ]; do sleep 0.05; done; cat done; rm done`;
    return await on.sh(run, { SCRIPT: script });
  }

  /** The first address of each name, or `-`. */
  async function lookUp(task: string, client: "glibc" | "musl", ...names: string[]) {
    const command = {
      musl: "musl-lookup $name",
      glibc: `if command -v getent >/dev/null; then getent ahostsv4 $name
        else ping -4 -c1 -w1 $name 2>&1; fi | grep -oE '([0-9]+[.]){3}[0-9]+' | head -1 | grep .`,
    }[client];
    const script = `for name in ${names.join(" ")}; do ${command} || echo -; done`;
    return (await inTask(task, script)).split("\n");
  }

  async function expectEverywhere(name: string, address: string): Promise<void> {
    const each = KINDS.map(async (kind) => [
      kind,
      ...(await lookUp(kind, "glibc", name)),
      ...(await lookUp(kind, "musl", name)),
    ]);
    // With Docker's ndots:0, musl uses no search domain.
    const musl = (kind: string) => (kind === "docker-user" && !name.includes(".") ? "-" : address);
    expect(await Promise.all(each)).toEqual(KINDS.map((kind) => [kind, address, musl(kind)]));
  }

  async function signalGateway(signal: string): Promise<void> {
    const record = await node.sh("cat /var/lib/rimrock-agent/meta/gateway/process.json");
    await node.sh(`kill -${signal} ${JSON.parse(record).pid}`);
  }

  const serverOf = (machine: Machine): string =>
    defined(
      /DNS for tasks at ([\d.]+)/.exec(bed.agentOf(machine).err.join("\n"))?.[1],
      "it listens",
    );

  beforeAll(async () => {
    await bed.open();
    const portDefinitions = [{ name: "sql", port: 0 }];
    await deploy(app("db", dbNode, { portDefinitions, rimrock: { set: {} } }));
    const ownFile = { containerPath: "/etc/resolv.conf", hostPath: "/srv/own.conf", mode: "RO" };
    node.write("/srv/own.conf", "nameserver 127.0.0.1\n");
    const parameters = [{ key: "dns", value: bed.control.address }];
    await deploy([
      ...Object.entries(TASKS).map(([name, more]) => app(name, node, more)),
      app("own-file", node, { container: { type: "MESOS", volumes: [ownFile] } }),
      app("own-dns", node, { container: { type: "DOCKER", docker: { ...box, parameters } } }),
      app("busy", busyNode),
      app("other", node, { id: "/other/web" }),
    ]);
    const placement = {
      constraints: [{ fieldName: "hostname", operator: "IS", value: node.name }],
    };
    const container = { name: "main", resources: { cpus: 0.1, mem: 64 } };
    await deploy({
      id: "/shop/pod",
      environment: { NAME: "pod" },
      scheduling: { placement },
      containers: [{ ...container, exec: { command: { shell: OBEY } } }],
    });
  }, 300_000);
  afterAll(() => bed.close(), 120_000);

  test("an agent has its copy of the endpoints before a task's first lookup", async () => {
    await bed.eventually("the copy is stored", async () =>
      (await node.sh("ls /var/lib/rimrock-agent/meta")).includes("endpoints.json"),
    );
  });

  test("every kind of container resolves services, the leader and outside names", async () => {
    await expectEverywhere("db", dbNode.address);
    await expectEverywhere("0.db-shop.marathon.mesos", dbNode.address);
    await expectEverywhere("leader.mesos", bed.control.address);
    await expectEverywhere("outside", OUTSIDE.address);
    expect(await lookUp("plain", "glibc", "0.db", "1.db")).toEqual([dbNode.address, "-"]);
    expect(await lookUp("other", "glibc", "db", "db.shop.marathon.mesos")).toEqual([
      "-",
      dbNode.address,
    ]);
    expect(await inTask("image", "nslookup -type=a db-shop.marathon.mesos")).toContain(
      dbNode.address,
    );
    expect(await node.sh("cat /etc/resolv.conf")).toBe(hostFile(bed.control.address).trim());
  });

  test("dig gets any type of record over UDP and TCP", async () => {
    for (const how of ["+notcp", "+tcp"]) {
      const questions = [
        OUTSIDE.name,
        `-x ${OUTSIDE.address}`,
        "_leader._tcp.mesos SRV",
        "master.mesos TXT",
      ];
      const script = questions.map((it) => `dig +short ${how} ${it}`).join("\n");
      expect((await inTask("plain", script)).split("\n")).toEqual([
        OUTSIDE.address,
        `${OUTSIDE.name}.`,
        "0 1 5050 leader.mesos.",
        `"${bed.master}"`,
      ]);
    }
  });

  test("exec sessions and health checks resolve names, and tasks get variables", async () => {
    const healthChecks = [
      { protocol: "COMMAND", command: { value: "getent hosts db" }, intervalSeconds: 1 },
    ];
    await deploy(app("checked", node, { healthChecks }));
    expect(await bed.sh("rimrock exec /shop/image -- musl-lookup db")).toBe(dbNode.address);
    const show = "echo $RIMROCK_SERVICE_DB_HOST $RIMROCK_DNS_SERVER";
    expect(await inTask("checked", show)).toBe(`${dbNode.address} ${serverOf(node)}:53`);
    const routed = serverOf(node).replace("127.0", "169.254");
    expect(await inTask("cni", show)).toBe(`${dbNode.address} ${routed}:53`);
  });

  test("Docker's own names still resolve in a user's network", async () => {
    const [address] = await lookUp("docker-user", "musl", "$MESOS_CONTAINER_NAME");
    expect(address).toMatch(/^172\./);
  });

  test("Docker keeps its ndots:0, and the daemon's servers get the other names", async () => {
    const flags = ["--no-daemon", "--conf-file=/dev/null", "--no-resolv", "--bind-interfaces"];
    flags.push(`--listen-address=${dbNode.address}`, "--address=/#/");
    flags.push("--host-record=daemon.example.test,driver.spark.mesos,192.0.2.54");
    await says(dbNode.start(["dnsmasq", ...flags], { PATH }), /started/);
    await node.sh(`curl -sSf --unix-socket /run/docker.sock --json '{"Name": "own"}' \
      http://d/networks/create`);
    node.write("/etc/docker/daemon.json", JSON.stringify({ dns: [dbNode.address] }));
    const networks = [{ mode: "container", name: "own" }];
    await deploy(app("daemon", node, { ...TASKS["docker-user"], networks }));
    await node.sh("rm /etc/docker/daemon.json");
    const names = ["daemon.example.test", "driver.spark.mesos", "db-shop.marathon.mesos"];
    for (const client of ["glibc", "musl"] as const)
      expect(await lookUp("daemon", client, ...names)).toEqual([
        "192.0.2.54",
        "192.0.2.54",
        dbNode.address,
      ]);
    expect(await inTask("daemon", "cat /etc/resolv.conf")).toContain("ndots:0");
  });

  test("a task's own settings win", async () => {
    const servers = "grep nameserver /etc/resolv.conf";
    expect(await inTask("own-file", servers)).toBe("nameserver 127.0.0.1");
    expect(await inTask("own-dns", servers)).toBe(`nameserver ${bed.control.address}`);
  });

  test("another machine is refused", async () => {
    const routed = serverOf(node).replace("127.0", "169.254");
    await dbNode.sh(`ip route add ${routed} via ${node.address}`);
    for (const question of [OUTSIDE.name, "+tcp db-shop.marathon.mesos"])
      expect(await dbNode.sh(`dig @${routed} ${question}`)).toContain("status: REFUSED");
  });

  test("without port 53, tasks start, and the log and the check say why", async () => {
    const problem = /service names do not resolve in tasks: .* already in use; .*bind-interfaces/;
    expect(bed.agentOf(busyNode).err.join("\n")).toMatch(problem);
    const agent = `${process.execPath} ${process.cwd()}/agent/bin/rimrock-agent.mjs`;
    expect(await busyNode.sh(`${agent} check --master ${bed.master} || true`)).toMatch(problem);
    const script = `cat /etc/resolv.conf
      dig +short @$(echo $RIMROCK_DNS_SERVER | sed 's/:/ -p /') db-shop.marathon.mesos`;
    expect(await inTask("busy", script, busyNode)).toBe(
      `nameserver ${bed.control.address}\n${dbNode.address}`,
    );
  });

  test("tasks follow a machine that replaces its resolv.conf by a link to a local stub", async () => {
    const flags = ["--no-daemon", "--conf-file=/dev/null", "--no-resolv", "--bind-interfaces"];
    flags.push("--listen-address=127.0.0.53", `--server=${bed.control.address}`);
    flags.push("--host-record=stub.example.test,192.0.2.53");
    await says(node.start(["dnsmasq", ...flags], { PATH }), /started/);
    node.write("/run/systemd/resolve/resolv.conf", hostFile(bed.control.address));
    const stub = "/run/systemd/resolve/stub-resolv.conf";
    node.write(stub, hostFile("127.0.0.53"));
    const replacements = [
      `ln -sf ${stub} /etc/resolv.conf`,
      `cp ${stub} /run/new; mv /run/new ${stub}`,
    ];
    for (const replacement of replacements) {
      await node.sh(replacement);
      for (const kind of ["plain", "cni", "pod"])
        await bed.eventually(`${kind} has its file`, async () =>
          (await inTask(kind, "cat /etc/resolv.conf")).includes("shop.group.mesos"),
        );
      await expectEverywhere("stub", "192.0.2.53");
      await expectEverywhere("db", dbNode.address);
    }
    expect(await node.sh("cat /etc/resolv.conf")).toBe(hostFile("127.0.0.53").trim());
  });

  test("a wildcard in the machine's search domain gets no service's name", async () => {
    const flags = ["--no-daemon", "--conf-file=/dev/null", "--no-resolv", "--bind-interfaces"];
    flags.push(
      "--listen-address=127.0.0.54",
      "--address=/#/",
      "--address=/example.test/192.0.2.66",
    );
    await says(node.start(["dnsmasq", "--no-hosts", ...flags], { PATH }), /started/);
    await deploy(app("idle", node, { instances: 0 }));
    const follow = async (server: string, address: string) => {
      await node.sh('printf %s "$TEXT" >/etc/resolv.conf', { TEXT: hostFile(server) });
      await bed.eventually(
        server,
        async () => (await lookUp("cni", "musl", "stub"))[0] === address,
      );
    };
    await follow("127.0.0.54", "192.0.2.66");
    await expectEverywhere("db", dbNode.address);
    for (const name of ["idle", "1.db", "idle-shop.marathon.mesos"])
      await expectEverywhere(name, "-");
    const run = "rimrock run --agent-attribute name=first --env RIMROCK_SERVICES=/shop/db --";
    const script = "getent hosts idle-shop.marathon.mesos; echo db=$RIMROCK_SERVICE_DB_HOST";
    expect(await bed.sh(`${run} sh -c '${script}' 2>/dev/null`)).toBe(`db=${dbNode.address}`);
    await node.sh("echo '192.0.2.77 nas db' >>/etc/hosts");
    for (const kind of ["cni", "cni-image", "docker-bridge"])
      expect(await lookUp(kind, "glibc", "nas", "db")).toEqual(["192.0.2.77", dbNode.address]);
    await node.sh('rest=$(grep -v nas /etc/hosts); echo "$rest" >/etc/hosts');
    await follow("127.0.0.53", "192.0.2.53");
  });

  test("--dns 0.0.0.0 responds from the address that was asked, also a new one", async () => {
    await dbNode.sh("ip address add 192.0.2.200/32 dev lo");
    const ask = "dig +short +tries=1 -b 127.0.0.1 -p 8053 @192.0.2.200 ns1.mesos || true";
    await bed.eventually("it responds", async () => (await dbNode.sh(ask)) === "192.0.2.200");
  });

  test("musl waits for a busy gateway instead of taking the machine's NXDOMAIN", async () => {
    await signalGateway("STOP");
    const found = lookUp("image", "musl", "db");
    await node.sh("until ss -Hlun 'sport = 53' | grep -qE '^UNCONN +[1-9]'; do sleep 0.05; done");
    await signalGateway("CONT");
    expect(await found).toEqual([dbNode.address]);
  });

  test("names outlast an outage of the control plane and the agent's crash in it", async () => {
    const server = serverOf(node);
    await bed.stopControlPlane();
    await expectEverywhere("db", dbNode.address);
    await bed.killAgent(node);
    await expectEverywhere("db", dbNode.address);
    await signalGateway("KILL");
    await node.sh('while grep -qx "nameserver $IP" $FILES; do sleep 0.05; done', {
      IP: `[0-9.]*${server.slice("127.0".length)}`,
      FILES: "/var/lib/rimrock-agent/resolvers/*/resolv.conf",
    });
    await expectEverywhere(OUTSIDE.name, OUTSIDE.address);
    await says(bed.startAgent(node), /recovered \d+ tasks/);
    expect(serverOf(node)).toBe(server);
    await expectEverywhere("db", dbNode.address);
  });
});
