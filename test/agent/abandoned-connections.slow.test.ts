/** What becomes of a task's open connections when an instance's machine dies, on a real kernel. */
import { afterAll, expect, test } from "vitest";
import type { Member } from "../../agent/containerizer/network/projects.ts";
import { bootId, readProcess } from "../../agent/containerizer/supervisor/process-table.ts";
import type { Listed } from "../../agent/endpoints/copy.ts";
import { writeRules } from "../../agent/private-network/namespace-rules.ts";
import { describeProject } from "../../agent/private-network/project.ts";
import { projectOf } from "../../worker/protocol/tasks/networks.ts";
import { endEverything, says, startProcess, succeed } from "../e2e/harness.ts";
import { requirement } from "../support/require.ts";

const needs = requirement("cni");
const [DYING, OTHER] = ["10.238.1.2", "10.238.2.2"];
/** More than fit into one filter of `ss`. */
const CONNECTIONS = 450;
const NAMESPACE = `ip link set lo up; ip route add local 10.238.0.0/15 dev lo src 127.0.0.1
iptables -t nat -N RIMROCK-SERVICES; iptables -t nat -A OUTPUT -j RIMROCK-SERVICES
echo ready; exec sleep 600`;
/** Connects to a server that never responds, and sends nothing. */
const WAITING = `const net = require("net"), [, service, member] = process.argv;
const open = (host) => new Promise((done) => {
  net.connect(5432, host, done).on("error", ({ code }) => console.log(host, code));
});
net.createServer((it) => it.on("error", () => {})).listen(5432, async () => {
  for (let n = 0; n < ${CONNECTIONS}; n++) await open(service);
  await open(member);
  console.error("connected");
});`;

function projectWith(ready: string, link?: "SUSPECT" | "DEAD") {
  const service = { members: [{ id: "a", member: 0 }] };
  const entry = { aliases: [], published: [], running: [], ready: [ready] };
  const set = { id: "/shop/db", role: "marathon", service, private: entry } as Listed;
  const project = projectOf(set);
  const members = [
    { project, service: set.id, launch: "a.1", ip: DYING, link, isDown: link !== undefined },
    { project, service: set.id, launch: "b.1", ip: OTHER },
  ];
  return describeProject(project, members, [set], "10.238.0.0/15");
}

afterAll(endEverything);

test.skipIf(needs.missing)(
  needs.title("waiting connections to a dead instance fail, except those to a member's own name"),
  async () => {
    const holder = startProcess("unshare", ["--net", "sh", "-ec", NAMESPACE]);
    await says(holder, /ready/);
    const member = { holder: { ...readProcess(holder.pid), bootId: bootId() } } as Member;
    const inside = (...argv) => startProcess("nsenter", ["-t", `${holder.pid}`, "-n", ...argv]);
    const up = projectWith("a.1");
    const [service, own] = ["db", "0.db.stable"].map((name) => up.names.get(name));
    expect(await writeRules(member, { before: undefined, now: up })).toMatchObject({ ok: true });
    const client = inside(process.execPath, "-e", WAITING, service, own);
    await says(client, /connected/);
    const openTo = async (address) => (await succeed(inside("ss", "-Htn", "dst", address))).out;

    const suspect = projectWith("b.1", "SUSPECT");
    await writeRules(member, { before: up, now: suspect });
    expect(await openTo(service)).toHaveLength(CONNECTIONS);

    await writeRules(member, { before: suspect, now: projectWith("b.1", "DEAD") });
    expect(await openTo(service)).toEqual([]);
    await says(client, /ECONNABORTED/);
    expect(await openTo(own)).toHaveLength(1);
    expect((await succeed(inside("conntrack", "-L", "-d", own))).out).toHaveLength(1);
  },
);
