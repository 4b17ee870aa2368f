/**
 * A project for failures of machines: two instances of `web`, and on node1 a router and a caller,
 * which keeps opening connections to the stable address, the published port and the router.
 */
import { TestBed } from "./bed.ts";
import { deploy, on, ROUTER_PORT, routerFlags } from "./services.ts";
import { member } from "./spread-shop.ts";

export const PATHS = ["stable address", "published port", "router"] as const;
const CALLER_PORT = 31_999;

const WEB = `http.createServer((_, response) => response.end(process.env.HOST)).listen(8000).keepAliveTimeout = 0`;

/**
 * A probing call fails after 1 s. A patient one waits for 60 s, as do the calls on the connections
 * that it keeps open.
 */
const caller = (
  ip,
) => `const targets = { "stable address": "web:8000", "published port": "${ip}:80", router: "${ip}:${ROUTER_PORT}" };
let calls = [];
let open = 0;
const call = (path, kind, agent, timeoutMs) => new Promise((resolve) => {
  const startMs = Date.now();
  const options = { agent, headers: { host: "shop.test" }, signal: AbortSignal.timeout(timeoutMs) };
  const end = (result) => resolve(calls.push({ path, kind, startMs, endMs: Date.now(), result }));
  http.get("http://" + targets[path], options, (response) =>
    response.toArray().then((body) => end(response.statusCode === 200 ? body.join("") : "failed"), () => end("failed")),
  ).on("error", (error) => end(error.name === "AbortError" ? "timed out" : "failed"));
});
for (const path in targets) {
  setInterval(() => call(path, "probing", false, 1000), 200);
  setInterval(() => call(path, "patient", false, 60000), 500);
  for (let count = 0; count < 6; count++) {
    const agent = new http.Agent({ keepAlive: true });
    const repeat = () => call(path, "kept", agent, 60000).then(() => setTimeout(repeat, 1000));
    repeat();
  }
}
http.createServer((_, response) => response.end(JSON.stringify(calls.splice(0)))).listen(9000);`;

export class FailoverShop {
  readonly bed = new TestBed({
    reboots: true,
    agentFlags: (it) => (it.name === "node1" ? routerFlags(it) : []),
    // As with ufw.
    prepare: (it) =>
      it.sh("iptables -P FORWARD DROP; iptables -A INPUT -i rimrock-wg -p tcp --syn -j DROP"),
  });
  /** The calls that have ended. `result` is the instance's machine, "failed" or "timed out". */
  calls = [];
  #callerPort = 0;

  async open() {
    const { bed } = this;
    const [node1] = bed.nodes;
    await bed.open();
    await this.resetWeb();
    const ports = [{ port: 9000, hostPort: CALLER_PORT }];
    await deploy(bed, member("/shop/caller", caller(node1.address), { ...on(node1), ports }));
    this.#callerPort = await bed.control.expose(CALLER_PORT, node1.address);
  }

  /** Puts the instances on node2 and node3. Their replacements may go anywhere. */
  async resetWeb() {
    const web = (...more) =>
      member("/shop/web", WEB, {
        instances: 2,
        ports: [{ port: 8000, hostPort: 0 }],
        healthChecks: [{ protocol: "TCP", intervalSeconds: 2, maxConsecutiveFailures: 0 }],
        rimrock: { hosts: ["shop.test"], publish: [{ port: 80, containerPort: 8000 }] },
        constraints: [["hostname", "UNIQUE"], ...more],
      });
    await deploy(this.bed, web(["hostname", "UNLIKE", "node1"]));
    await deploy(this.bed, web());
  }

  /** The calls that have started since then, and ended. */
  async callsSince(startMs) {
    const response = await fetch(`http://127.0.0.1:${this.#callerPort}`);
    this.calls = this.calls.concat(await response.json());
    return this.calls.filter((it) => it.startMs >= startMs);
  }

  /** Waits until 15 probing calls in a row have succeeded on each path. */
  untilServed(sinceMs) {
    return this.bed.eventually("new connections succeed", async () => {
      const probing = (await this.callsSince(sinceMs)).filter((it) => it.kind === "probing");
      return PATHS.every((path) => {
        const last = probing.filter((it) => it.path === path).slice(-15);
        return last.length === 15 && last.every((it) => !hasFailed(it));
      });
    });
  }

  /** Like "node2 running", sorted. */
  async instances() {
    const { instances } = await this.bed.operator.services.get("/shop/web");
    return instances.map(({ hostname, state }) => `${hostname} ${state}`).sort();
  }

  async taskIds() {
    const { instances } = await this.bed.operator.services.get("/shop/web");
    return instances.flatMap(({ tasks }) => tasks.map(({ id }) => id)).sort();
  }

  /** Drops the tunnel's packets from one machine to another, until the result is called. */
  async block(from, to) {
    const rule = `INPUT -s ${from.address} -p udp -j DROP`;
    await to.sh(`iptables -I ${rule}`);
    return () => to.sh(`iptables -D ${rule}`);
  }
}

export function hasFailed({ result }) {
  return result === "failed" || result === "timed out";
}
