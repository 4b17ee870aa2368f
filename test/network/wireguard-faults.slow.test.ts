/** The private network with two machines behind different NATs, through changes and failures. */
import { afterAll, afterEach, beforeAll, describe, expect, test } from "vitest";
import { ROOT } from "../e2e/harness.ts";
import { requirement } from "../support/require.ts";
import { deploy, on } from "./services.ts";
import { db, inside, soon, spreadShop, web } from "./spread-shop.ts";

const needs = requirement("wireguard");
const GANG = "rimrock run --gang 3 --per-agent 1 --cpus 1 --mem 256 --network rimrock-private";
/** No rank may enter MPI_Finalize before all have their sum: see e2e/tasks/allreduce.c. */
const SUM = `#include <mpi.h>
#include <stdio.h>
#include <unistd.h>
int main() {
  int one = 1, sum;
  MPI_Init(0, 0);
  MPI_Allreduce(&one, &sum, 1, MPI_INT, MPI_SUM, MPI_COMM_WORLD);
  printf("sum %d\\n", sum);
  fclose(fopen("/opt/summed", "w"));
  while (access("/opt/summed", F_OK) == 0) usleep(20000);
  return MPI_Finalize();
}`;
const RANK = `http.createServer((_, it) => it.end(process.env.RIMROCK_MEMBER_INDEX)).listen(process.env.PORT);
const ask = (at) => fetch("http://" + at).then((it) => it.text(), (error) => {
  if (error.cause.code === "ENOTFOUND") throw error;
  return ask(at);
});
Promise.all(process.env.RIMROCK_MEMBER_ADDRESSES.split(",").map(ask))
  .then((all) => { console.log("met " + all); setTimeout(process.exit, 8000) })`;

describe.skipIf(needs.missing)(needs.title("WireGuard with a relay"), () => {
  const { bed, visit, during } = spreadShop(
    ["node2", "node3"],
    ["--network-private-range", "10.60.0.0/18"],
  );
  const [relay, node2, node3] = bed.nodes;
  const check = (node) => {
    const work = bed.agentOf(node).child.spawnargs.at(-1);
    return node.sh(
      `node ${ROOT}/agent/bin/rimrock-agent.mjs check --master ${bed.master} --work-dir ${work} | grep wireguard`,
    );
  };
  const offRelay = { constraints: [["hostname", "UNLIKE", relay.name]], instances: 2 };
  beforeAll(() => bed.open(), 240_000);
  afterEach(({ task }) => void (task.result?.state === "fail" && console.error(bed.logs())));
  afterAll(() => bed.close());

  test("machines without a path are named, and connect once a third accepts UDP", async () => {
    await relay.sh("iptables -A INPUT -p udp --dport 51837 -j DROP");
    await deploy(bed, db(node2));
    await bed.operator.services.deploy(web("v1", on(node3)));
    await soon(() => bed.sh("rimrock why /shop/web 2>&1 || :")).toMatch(
      /unable to reach the project on node2 from node3 \(allow UDP/,
    );
    expect(await check(node3)).toContain("node3 and node2 cannot reach each other");
    await relay.sh("iptables -F INPUT");
    await soon(() => visit()).toEqual(["v1 secret-row"]);
    expect(await check(node3)).toMatch(/^ok.* 10\.60\..*node2 through node1/);
  }, 240_000);

  test("a gang's members reach each other, also with the launcher", async () => {
    expect((await bed.sh(`${GANG} -- node -e '${RANK}'`)).match(/met 0,1,2/g)).toHaveLength(3);
    const script = "for host in $(cat $PBS_NODEFILE); do $RIMROCK_RSH $host hostname -I; done";
    const output = await bed.sh(`${GANG} --launcher -- sh -c '${script}'`);
    expect(new Set(output.match(/10\.60\.\d+/g)).size).toBe(3);
  });

  test.skipIf(requirement("mpi").missing).each(["mpich", "openmpi"])(
    "%s runs across the machines",
    async (kind) => {
      for (const node of bed.nodes) {
        node.write("/opt/sum.c", SUM);
        await node.sh(`mpicc.${kind} -o /opt/sum /opt/sum.c`);
      }
      const releaseRanks = async () => {
        for (const node of bed.nodes) await soon(() => node.sh("ls /opt")).toContain("summed");
        for (const node of bed.nodes) await node.sh("rm /opt/summed");
      };
      const [output] = await Promise.all([
        bed.sh(`${GANG} --launcher --limit 60s -- mpirun.${kind} -n 3 /opt/sum`),
        releaseRanks(),
      ]);
      expect(output).toContain("sum 3");
    },
  );

  test("a job joins a project, but another principal's run does not", async () => {
    const networks = [{ name: "rimrock-private", project: "/shop" }];
    bed.control.write(
      "/tmp/job.json",
      JSON.stringify({ name: "dump", cmd: "curl -fsS db:5432", networks }),
    );
    // The other principal's project in the same group has the job's role.
    bed.control.write(
      "/tmp/other.json",
      JSON.stringify({ ...db(node2, "/shop/other"), role: "*", instances: 0 }),
    );
    await bed.sh(
      `RIMROCK_TOKEN=$(rimrock token create --kind framework --principal other) rimrock service deploy /tmp/other.json`,
    );
    await bed.sh("rimrock job create /tmp/job.json; rimrock job run dump --wait");
    const output = await bed.sh(`token=$(rimrock token create --kind framework --principal team)
      RIMROCK_TOKEN=$token rimrock run --network rimrock-private:/shop -- true 2>&1 || :`);
    expect(output).toContain("or you may not change them");
  });

  test("a published port stays open during a stop-first update", async () => {
    const upgradeStrategy = { minimumHealthCapacity: 0, maximumOverCapacity: 0 };
    const socket = () => node3.sh("ss -Hltne sport = 80 | grep -o 'ino:[0-9]*'");
    const before = await socket();
    await deploy(bed, web("v2", { ...on(node3), upgradeStrategy }));
    expect(await socket()).toBe(before);
  });

  test("restarts of the agents lose no request", async () => {
    const responses = await during(async () => {
      for (const node of bed.nodes) await bed.killAgent(node);
      for (const node of bed.nodes) bed.startAgent(node);
      for (const node of bed.nodes) await bed.untilConnected(node);
    });
    expect(responses).toEqual(["v2 secret-row"]);
  });

  test("without the control plane, it outlasts a lost device, firewall reloads and reboots", async () => {
    await bed.stopControlPlane();
    await node3.sh("ip link del rimrock-wg");
    expect(await node3.sh("ip route get 10.60.9.9 2>&1 || :")).not.toContain("eth0");
    for (const node of bed.nodes) await node.sh("nft flush ruleset; iptables -P FORWARD DROP");
    await soon(() => inside(node3, "/shop/web", "curl -sS -m 2 db:5432")).toBe("secret-row");
    for (const node of [relay, node2]) {
      node.powerOff();
      await bed.powerOn(node);
      await soon(() => visit()).toEqual(["v2 secret-row"]);
    }
    await bed.startControlPlane();
    for (const node of bed.nodes) await bed.untilConnected(node);
  }, 300_000);

  test("an update and a drain lose no request", async () => {
    const responses = await during(async () => {
      await deploy(bed, web("v3", offRelay));
      await bed.sh("rimrock agent drain node3 -y --wait");
    });
    expect(responses).toEqual(["v2 secret-row", "v3 secret-row"]);
  });

  test("a removed machine loses access, even if it keeps its tunnel", async () => {
    const ip = (await inside(node2, "/shop/web", "hostname -I")).trim();
    const get = () => node3.sh(`curl -sS --connect-timeout 2 ${ip}:8000 2>&1 || :`);
    await bed.killAgent(node3);
    expect(await get()).toBe("v3 secret-row");
    const key = await node3.sh("wg show rimrock-wg public-key");
    await bed.sh("rimrock agent gone node3 -y");
    for (const node of [relay, node2]) await soon(() => node.sh("wg")).not.toContain(key);
    expect(await get()).toMatch(/curl: \(28\)/);
  });
});
