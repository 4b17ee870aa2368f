/** Machines after a long life: with a full disk, or an earlier release's firewall chains. */
import { readFileSync, writeFileSync } from "node:fs";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { says, textOf } from "../e2e/harness.ts";
import { TestBed } from "../network/bed.ts";
import { bridged, deploy, on } from "../network/services.ts";
import { requirement } from "../support/require.ts";
import { shellImage } from "../support/shell-image.ts";
import { empty, fill, fillWithFiles } from "../support/small-disk.ts";

const needs = requirement("test-bed");
const WORK = "/var/lib/rimrock-agent";
const IN_MEMORY = "ls /run/rimrock-records-* 2>/dev/null || :";

describe.skipIf(needs.missing)(needs.title("an old machine"), () => {
  const bed = new TestBed({
    agentFlags: ({ name }) =>
      name === "node2"
        ? ["--containerizer", "process"]
        : ["--docker-registry", "/srv", "--docker-store-dir", `${WORK}/store`],
    prepare: async (it) => {
      await it.sh(
        `mkdir -p ${WORK}; mount -t tmpfs -o size=64m,nr_inodes=3k,mode=755 disk ${WORK}`,
      );
      writeFileSync(it.pathOf("/srv/shell.tar"), shellImage());
    },
  });
  const [isolating, plain, firewalled] = bed.nodes;
  const soon = (look) => expect.poll(look, { interval: 250, timeout: 90_000 });
  beforeAll(() => bed.open(), 240_000);
  afterAll(() => bed.close());

  const image = { container: { type: "MESOS", docker: { image: "shell" } } };
  test.each([
    ["cgroups", isolating, {}],
    ["image", isolating, image],
    ["process", plain, {}],
  ])("runs exec and command checks on a full disk: %s", async (id, node, more) => {
    // Overwriting a byte needs no space.
    const mark = "echo y 1<>$MESOS_SANDBOX/checked";
    await deploy(bed, {
      ...{ id, cpus: 0.1, mem: 64, ports: [], ...on(node), ...more },
      cmd: "exec sleep 1000",
      healthChecks: [{ protocol: "COMMAND", command: { value: mark }, intervalSeconds: 1 }],
    });
    const exec = (script, flags = "") =>
      bed.sh(`rimrock exec ${flags} ${id} -- sh -c 'cd $MESOS_SANDBOX; ${script}' </dev/null`);
    const disk = node.pathOf(WORK);
    for (const useUp of [fill, fillWithFiles]) {
      await exec("echo data >upload");
      // Like a task that keeps writing, it takes all space that becomes free.
      const writer = setInterval(() => useUp(disk), 10);
      try {
        useUp(disk);
        await exec("echo n 1<>checked; until grep -q y checked; do sleep 0.1; done");
        expect(await exec("tty", "-t")).toContain("/dev/pts/");
        expect(await exec("rm upload; ls")).not.toContain("upload");
      } finally {
        clearInterval(writer);
        empty(disk);
      }
    }
  });

  test("the next agent ends a session that began on a full disk", async () => {
    fill(isolating.pathOf(WORK));
    const session = "echo started; exec sleep 4242";
    await says(bed.start("rimrock", "exec", "cgroups", "--", "sh", "-c", session), /started/);
    expect(await isolating.sh(IN_MEMORY)).toMatch(/client-\w+\.started/);
    await bed.killAgent(isolating);
    empty(isolating.pathOf(WORK));
    await says(bed.startAgent(isolating), /recovered 2 tasks/);
    await soon(() => isolating.sh(`pgrep -fx 'sleep 4242' || :; ${IN_MEMORY}`)).toBe("");
  });

  test("an upgraded agent removes 18,000 leftover chains, and nothing else", async () => {
    const web = { id: "web", cmd: "exec sleep 1000", cpus: 0.1, mem: 32, ...bridged(80) };
    await deploy(bed, { ...web, ...on(firewalled) });
    const foreign = `CNI-DN-${"f".repeat(21)}`;
    await firewalled.sh(`iptables -t nat -N ${foreign}
      iptables -t nat -A ${foreign} -j CNI-HOSTPORT-SETMARK
      iptables -t nat -A ${foreign} -j DNAT --to-destination 10.88.0.2`);
    const rules = () => firewalled.sh("iptables -t nat -S");
    const before = await rules();
    await bed.killAgent(firewalled);
    const chains = Array.from({ length: 18_000 }, (_, n) => `CNI-DN-${`${n}`.padStart(21, "0")}`);
    const marks = (chain) =>
      ["10.237.0.0/20", "127.0.0.1/32"].map(
        (from) => `-A ${chain} -s ${from} -p tcp -m tcp --dport 31000 -j CNI-HOSTPORT-SETMARK`,
      );
    const lines = chains.flatMap((chain, n) => [
      ...(n % 200 === 199 ? ["COMMIT", "*nat"] : []),
      `:${chain} - [0:0]`,
      ...marks(chain),
    ]);
    firewalled.write("/run/leftovers", ["*nat", ...lines, "COMMIT\n"].join("\n"));
    await firewalled.sh("iptables-restore --noflush /run/leftovers");
    // The earlier release has recorded them as rules of the running container.
    const path = firewalled.pathOf(
      await firewalled.sh(`ls ${WORK}/meta/runtime/networks/*/record.json`),
    );
    const record = JSON.parse(readFileSync(path, "utf8"));
    record.rules.iptables.push(...chains.flatMap(marks).map((rule) => `nat ${rule}`));
    writeFileSync(path, JSON.stringify(record));

    const agent = bed.startAgent(firewalled);
    await bed.eventually("they are removed", async () =>
      /removed 18000 iptables/.test(textOf(agent)),
    );
    expect(await rules()).toBe(before);
    // The next repair restores the container's own rule, and none of the others.
    await firewalled.sh("iptables -t nat -F CNI-HOSTPORT-DNAT");
    await says(agent, /restored the firewall rules/);
    expect(await rules()).toBe(before);
  });
});
