/**
 * A shop on three machines, a client that keeps calling it, and an operator with `status` and a
 * webhook. node1 has the database, node2 the web app, and node3 a Docker container. The last two
 * have routers.
 */

import { rmSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { newFolder, says, succeed } from "../../e2e/harness.ts";
import { TestBed } from "../../network/bed.ts";
import { deploy, on, ROUTER_PORT } from "../../network/services.ts";
import { member } from "../../network/spread-shop.ts";
import { makeAuthority } from "../../support/authority.ts";
import { QUEUE_NAME } from "../../support/endless-queue.ts";
import { type Machine, PATH } from "../../workloads/machine.ts";

export const BOX_PORT = 31_080;
export const FLAGS = "/usr/local/share/fault-";
const HAS = `const has = (flag) => fs.existsSync("${FLAGS}" + flag);`;

const DB = `${HAS} const check = () => has("crash") && process.exit(7); check(); setInterval(check, 200);
http.createServer(({ url }, response) => {
  if (url !== "/rows") fs.appendFileSync("data/rows", url.slice(1) + " ");
  response.end(url === "/rows" ? fs.readFileSync("data/rows") : "saved");
}).listen(5432)`;

/** A flaky instance starts slowly, so that the client notices each crash. */
const WEB = `${HAS} setInterval(() => has("flaky") && process.uptime() > 55 && process.exit(8), 200);
if (has("flaky")) child_process.execSync("sleep 4");
http.createServer(({ url }, response) => {
  if (url === "/health") return response.writeHead(has("unhealthy") ? 500 : 200).end();
  if (has("errors") || url === "/broken") return response.writeHead(500).end();
  if (!has("hang")) fetch("http://db:5432" + url).then((it) => it.text()).then(
    (text) => response.end(text), () => response.writeHead(500).end());
}).listen(8000)`;

const RECEIVER = `http.createServer(async (request, response) => {
  console.log(Buffer.concat(await request.toArray()).toString());
  response.end();
}).listen(9000, "127.0.0.1", () => console.error("listening"))`;

/** 40 requests a second, of which a fiftieth are for a page that fails. */
const CROWD = `let sent = 0;
setInterval(() => {
  const [host, path] = [process.argv[1 + (sent % 2)], ++sent % 50 === 0 ? "/broken" : "/0"];
  http.get({ host, port: ${ROUTER_PORT}, path, headers: { host: "shop.test" } }, (it) => it.resume()).on("error", () => {});
}, 25)`;

const MAKE_IMAGE = `mkdir -p /tmp/image/bin; cd /tmp/image; cp "$(command -v busybox)" bin/; ln bin/busybox bin/sh
tar -c . | curl -sSf --unix-socket /run/docker.sock -X POST -T - 'http://d/images/create?fromSrc=-&repo=box&tag=latest'`;

/** As in a Compose project, they never give up. */
const RETRYING = { crashLimit: 0 };
const SHARED = {
  networks: [{ name: "rimrock-private", segments: [{ name: "default" }] }],
  maxLaunchDelaySeconds: 10,
};

export class WatchedShop {
  readonly bed = new TestBed({
    reboots: true,
    variables: { RIMROCK_HOOK_ALLOW: "http,127.0.0.1" },
    agentFlags: (node) => [
      ...(node.name === "node1" ? [] : ["--router", `0.0.0.0:${ROUTER_PORT}`]),
      ...(node.name === "node3" ? ["--docker-socket", "/run/docker.sock"] : []),
    ],
    prepare: async (node) => {
      if (node.name !== "node3") return;
      // Small enough to fill. This machine never reboots.
      await node.sh(`mount -t tmpfs -o size=256m,mode=755 none ${this.bed.diskOf(node)}`);
      await this.startDocker();
      await node.sh(MAKE_IMAGE);
    },
  });
  readonly acknowledged: number[] = [];
  readonly #calls = [];
  readonly #samples = [];
  #receiver;
  #watching: Promise<unknown> | undefined;
  #isOpen = true;
  #hasCaddy = false;
  #isParked = false;
  #lastRow = 0;

  async open(): Promise<void> {
    const { bed } = this;
    await bed.open();
    this.#receiver = bed.start(process.execPath, "-e", RECEIVER);
    await says(this.#receiver, /listening/);
    await bed.sh("rimrock hook create http://127.0.0.1:9000/ --on alerts");
    await deploy(bed, this.db());
    await deploy(bed, this.web());
    await deploy(bed, {
      id: "/box",
      cmd: "echo saved >index.html; exec busybox httpd -f -p 80 -h .",
      ...{ cpus: 0.1, mem: 64, maxLaunchDelaySeconds: 10, ...on(bed.nodes[2]) },
      networks: [{ mode: "container/bridge" }],
      container: {
        type: "DOCKER",
        docker: { image: "box" },
        portMappings: [{ name: "http", containerPort: 80, hostPort: BOX_PORT }],
      },
      rimrock: { hosts: ["box.test"], ...RETRYING },
    });
    this.#watching = Promise.all([this.#keepCalling(), this.#keepSampling()]);
  }

  async close(): Promise<void> {
    this.#isOpen = false;
    await Promise.resolve(this.#watching).finally(() => this.bed.close());
  }

  db(more = {}, program = DB) {
    const container = {
      type: "MESOS",
      volumes: [{ containerPath: "data", mode: "RW", persistent: { size: 10 } }],
    };
    return member("/shop/db", program, {
      ...SHARED,
      ...on(this.bed.nodes[0]),
      container,
      rimrock: RETRYING,
      ...more,
    });
  }

  web(more = {}) {
    return member("/shop/web", WEB, {
      ...SHARED,
      ...on(this.bed.nodes[1]),
      ports: [{ port: 8000 }],
      healthChecks: [{ path: "/health", intervalSeconds: 2, maxConsecutiveFailures: 0 }],
      rimrock: { hosts: ["shop.test"], ...RETRYING },
      ...more,
    });
  }

  async startDocker(): Promise<void> {
    const argv = ["dockerd", "--data-root=/run/data", "--userland-proxy=false"];
    await says(this.bed.nodes[2].start(argv, { PATH }), /API listen on/);
  }

  /** The programs on the machine misbehave while a flag is set. */
  setFlag(node: Machine, flag: string, state: "on" | "off"): void {
    if (state === "on") node.write(FLAGS + flag, "");
    else rmSync(node.pathOf(FLAGS + flag));
  }

  /** On node2. From then on, calls also visit the shop with HTTPS. */
  async enableCaddy(): Promise<void> {
    const { cert, key } = makeAuthority(newFolder(), "shop.test");
    this.bed.control.write("/run/shop.pem", cert + key);
    await this.bed.sh(`rimrock secret set tls </run/shop.pem
      rimrock ingress enable --certificate tls --agent node2 --program caddy --timeout 2m`);
    this.#hasCaddy = true;
  }

  async restartAgent(node: Machine, meanwhile = ":"): Promise<void> {
    await this.bed.killAgent(node, "SIGTERM");
    await node.sh(meanwhile);
    this.bed.startAgent(node);
    await this.bed.untilConnected(node);
  }

  /** Stops what runs on node3, drains it, and switches it off for a while. Calls avoid it. */
  async parkNode3(seconds: number): Promise<void> {
    const { bed } = this;
    this.#isParked = true;
    await sleep(3_000);
    await bed.sh(
      "rimrock service stop /box; rimrock agent drain node3 --yes --deadline 20s --timeout 2m",
    );
    // Its disk is in memory, so only its agent goes.
    await bed.killAgent(bed.nodes[2]);
    await sleep(seconds * 1_000);
    const { concerns } = this.#samples.at(-1);
    if (concerns.length > 0) throw new Error(`Status is not clean: ${concerns[0].what}`);
    bed.startAgent(bed.nodes[2]);
    await bed.untilConnected(bed.nodes[2]);
    await bed.sh("rimrock agent reactivate node3; rimrock service start /box");
    this.#isParked = false;
  }

  async keepBusy(seconds: number): Promise<void> {
    const routers = this.bed.nodes.slice(1).map(({ address }) => address);
    const program = `${CROWD}; setTimeout(process.exit, ${seconds * 1_000})`;
    await succeed(this.bed.start(process.execPath, "-e", program, ...routers));
  }

  observedSince(fromMs: number) {
    const alerts = this.#receiver.out.map((line) => JSON.parse(line));
    return {
      calls: this.#calls.filter(({ atMs }) => atMs >= fromMs),
      samples: this.#samples.filter(({ atMs }) => atMs >= fromMs),
      alerts: alerts.filter(({ time }) => Date.parse(time) >= fromMs),
    };
  }

  async lostRows(): Promise<number> {
    const acknowledged = [...this.acknowledged];
    const stored = new Set((await this.#get(this.bed.nodes[1], "shop.test", "/rows")).split(" "));
    return acknowledged.filter((row) => !stored.has(String(row))).length;
  }

  /** One call visits both sites through both routers. It is dated by its end. */
  async #keepCalling(): Promise<void> {
    while (this.#isOpen) {
      const visits = this.bed.nodes.slice(1, this.#isParked ? 2 : 3).flatMap((node) => {
        const row = ++this.#lastRow;
        const saving = this.#get(node, "shop.test", `/${row}`).then((text) => {
          if (text === "saved") this.acknowledged.push(row);
          return text;
        });
        return this.#isParked ? saving : [saving, this.#get(node, "box.test", "/")];
      });
      const secure = `--resolve shop.test:443:${this.bed.nodes[1].address} https://shop.test/0`;
      if (this.#hasCaddy) visits.push(this.bed.sh(`curl -skf -m 3 ${secure} || true`));
      const [texts] = await Promise.all([Promise.all(visits), sleep(2_000)]);
      this.#calls.push({ atMs: Date.now(), ok: texts.every((text) => text === "saved") });
    }
  }

  async #keepSampling(): Promise<void> {
    while (this.#isOpen) {
      const [json] = await Promise.all([
        this.bed.sh("rimrock status --json || true"),
        sleep(4_000),
      ]);
      // It prints nothing while the control plane restarts.
      if (!json) continue;
      // The endless queue's own wait is expected.
      const concerns = JSON.parse(json).concerns.filter(({ what }) => !what.includes(QUEUE_NAME));
      this.#samples.push({ atMs: Date.now(), concerns });
    }
  }

  #get({ address }: Machine, host: string, path: string): Promise<string> {
    return this.bed.sh(`curl -sf -m 3 -H 'Host: ${host}' ${address}:${ROUTER_PORT}${path} || true`);
  }
}
