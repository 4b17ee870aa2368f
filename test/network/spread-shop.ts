/** A project over several machines: a web service that asks a database. node1 has the router. */
import { expect } from "vitest";
import { TestBed } from "./bed.ts";
import { on, ROUTER_PORT, routerFlags } from "./services.ts";

const DB = `http.createServer((_, response) => response.end("secret-row")).listen(5432)`;
const WEB = `http.createServer((_, response) => fetch("http://db:5432", { signal: AbortSignal.timeout(9000) })
  .then((it) => it.text()).catch(String).then((text) => response.end(process.env.V + " " + text + "\\n"))).listen(8000)`;

export const soon = (look) => expect.poll(look, { interval: 500, timeout: 90_000 });

export function member(id, program, more) {
  const args = [process.execPath, `--title=${id}`, "-e", program];
  return {
    id,
    args,
    cpus: 0.8,
    mem: 256,
    networks: [{ name: "rimrock-private" }],
    ports: [],
    ...more,
  };
}

export const db = (node, id = "/shop/db") => member(id, DB, on(node));

export const web = (V, more) =>
  member("/shop/web", WEB, {
    env: { V },
    ports: [{ port: 8000, hostPort: 0 }],
    healthChecks: [
      { protocol: "TCP", intervalSeconds: 5, timeoutSeconds: 4, maxConsecutiveFailures: 0 },
    ],
    rimrock: { hosts: ["shop.test"], publish: [{ port: 80, containerPort: 8000 }] },
    ...more,
  });

/** Runs a command in a service's container, also without the control plane. */
export function inside(node, id, command) {
  return node.sh(`nsenter -t $(pgrep -of '^${id}') -m -n ${command} 2>&1 || :`);
}

export function spreadShop(behindNat, flags = []) {
  const bed = new TestBed({
    behindNat,
    reboots: true,
    agentFlags: (it) => [...flags, ...(it.name === "node1" ? routerFlags(it) : [])],
    // As on a machine with Docker, whose provider blocks the host ports.
    prepare: (it) =>
      it.sh(`iptables -P FORWARD DROP
        iptables -t mangle -A PREROUTING -i eth0 -p tcp --syn --dport 31000:32000 -j DROP`),
  });
  const { address } = bed.nodes[0];
  const curl = `curl -sS -m 10 -H 'Host: shop.test' ${address}:${ROUTER_PORT} ${address} 2>&1 || :`;
  /** The distinct responses of the router and the published port. */
  const visit = async (script = curl) => [...new Set((await bed.sh(script)).split("\n"))].sort();
  async function during(act) {
    const responses = visit(
      `until rm /tmp/stop 2>/dev/null; do ${curl}; sleep 0.02; done; ${curl}`,
    );
    await act().finally(() => bed.sh("touch /tmp/stop"));
    return await responses;
  }
  return { bed, visit, during };
}
