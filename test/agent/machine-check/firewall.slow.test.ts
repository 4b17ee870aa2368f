import { describe, expect, test } from "vitest";
import { checkFirewall, type Query } from "../../../agent/machine-check/firewall.ts";
import { readCommandLine } from "../../../agent/options/config.ts";
import { captureProgram } from "../../../agent/system/programs.ts";
import { assert } from "../../../worker/std/assert.ts";
import { err } from "../../../worker/std/result.ts";
import { requirement } from "../../support/require.ts";

const cni = requirement("cni");
const nft = requirement("nftables");

function check(query: Query, ...more: string[]): ReturnType<typeof checkFirewall> {
  return checkWith({ query, hasWireGuard: false }, more);
}

function checkWith(
  { query, hasWireGuard }: { query: Query; hasWireGuard: boolean },
  more: string[] = [],
) {
  const args = ["check", "--containerizer", "cgroups", "--ip", "192.0.2.77", ...more];
  const read = readCommandLine({ args, env: {}, readFile: () => err("no") });
  assert(read.ok && read.value.type === "CHECK", "the line is in order");
  return checkFirewall(read.value.config, query, { hasWireGuard });
}

/** Runs each query in a new network namespace with these rules. */
function withRules(rules: string): Query {
  return async (...argv) => {
    if (argv[0] !== "iptables" && argv[0] !== "nft") return "";
    const script = `${rules} && "$@"`;
    const exit = await captureProgram("unshare", ["--net", "sh", "-c", script, "sh", ...argv], {});
    expect(exit.code, exit.stderr).toBe(0);
    return exit.stdout;
  };
}

describe.skipIf(cni.missing || nft.missing)(nft.title(cni.title("with real rules")), () => {
  test.each([
    "iptables -P INPUT DROP && iptables -A INPUT -i lo -j ACCEPT && iptables -A INPUT -p tcp --dport 31000:31999 -j ACCEPT",
    "iptables -A INPUT -m state --state ESTABLISHED -j ACCEPT && iptables -A INPUT -p icmp -j ACCEPT && iptables -A INPUT -j REJECT",
    "nft 'table inet f { chain in { type filter hook input priority 0; policy drop; iif lo accept; tcp dport { 22, 443 } accept; }; }'",
  ])("the advice opens what this closes: %s", async (rules) => {
    const closed = await check(withRules(rules), "--router", "0.0.0.0:80");
    expect(closed.detail).toMatch(/31000-32000\/tcp.* 80\/tcp.* 53\/udp.* on rr-\+/);
    assert(closed.state === "LACKING", "it is a warning");
    const commands = closed.advice?.split("run: ")[1]?.replaceAll("SUBNET", "192.0.2.0/24");
    const opened = await check(withRules(`${rules} && ${commands}`), "--router", "0.0.0.0:80");
    expect(opened).toEqual({ state: "OK", detail: expect.stringContaining("admits") });
  });

  test("the rule that it prints for forwarded ports can be added", async () => {
    const { detail } = await check(withRules("iptables -P INPUT DROP"));
    const command = /iptables -N CNI-ADMIN.*DROP/.exec(detail)?.[0] ?? "false";
    const rules = withRules(command.replace("SUBNET", "192.0.2.0/24"));
    expect(await rules("iptables", "-S")).toMatch(/-A CNI-ADMIN ! -s 192.0.2.0\/24 .*DNAT -j DROP/);
  });

  test("Docker's FORWARD policy is no reason to warn", async () => {
    expect(await check(withRules("iptables -P FORWARD DROP"))).toMatchObject({ state: "OK" });
  });
});

test.each([
  ["22/tcp (OpenSSH)           ALLOW IN    Anywhere", "LACKING"],
  ["31000:32000/udp            ALLOW IN    Anywhere", "LACKING"],
  ["31000:32000/tcp            ALLOW OUT   Anywhere", "LACKING"],
  ["Anywhere on other0         ALLOW IN    Anywhere", "LACKING"],
  ["31000:32000/tcp            ALLOW IN    192.0.2.0/24", "OK"],
  ["Anywhere                   ALLOW IN    192.0.2.0/24", "OK"],
])("ufw with '%s' is %s", async (rule, state) => {
  const status = `Status: active\nDefault: deny (incoming), allow (outgoing)\n\n${rule}\n`;
  expect(await check(async () => status, "--no-task-dns")).toMatchObject({ state });
});

test.each([
  ["  ports: 8080/tcp", "", "LACKING"],
  ["  ports: ", "10.237.0.2/32", "LACKING"],
  ["  ports: ", "192.0.2.0/24", "OK"],
  ["  ports: 31000-31500/tcp 31501-32000/tcp", "", "OK"],
  ['\trule family="ipv4" port port="31000-32000" protocol="tcp" accept', "", "OK"],
])("firewalld with '%s' and the trusted sources '%s' is %s", async (line, sources, state) => {
  const outputs: Readonly<Record<string, string>> = {
    "--get-default-zone": "public\n",
    "--list-all-zones": `public (active)\n  target: default\n${line}\n\ntrusted\n  target: ACCEPT\n  interfaces: rimrock0 rr-+\n  sources: ${sources}\n`,
  };
  expect(await check(async (_, option = "") => outputs[option] ?? "")).toMatchObject({ state });
});

test("firewalld must admit the tunnel and trust it and the bridges, and the advice does not reload it", async () => {
  const found = (ports: string, trusted: string) => {
    const zones = `public\n  ports: 31000-32000/tcp ${ports}\n\ntrusted\n  target: ACCEPT\n  interfaces: ${trusted}\n`;
    const query: Query = async (_, option) =>
      ({ "--get-default-zone": "public", "--list-all-zones": zones })[option ?? ""] ?? "";
    return checkWith({ query, hasWireGuard: true });
  };
  const closed = await found("", "");
  expect(closed.detail).toMatch(/51837\/udp.*rimrock-wg/);
  expect(JSON.stringify(closed)).toMatch(
    /cmd --zone=public --add-rich.*--permanent --zone=trusted/,
  );
  expect(JSON.stringify(closed)).not.toContain("--reload");
  expect((await found("51837/udp", "")).state).toBe("LACKING");
  expect((await found("51837/udp", "rimrock-wg")).detail).toMatch(
    /from rimrock0 and rr-\+ .*reloading firewalld would cut off running containers/,
  );
  expect(await found("51837/udp", "rimrock-wg rimrock0 rr-+")).toEqual({
    state: "OK",
    detail: expect.stringContaining("do not cover containers' host ports"),
  });
});

test("a relay needs the tunnel's port, even without a router or cgroups", async () => {
  const query: Query = async (_, option) =>
    ({ "--get-default-zone": "public", "--list-all-zones": "public\n" })[option ?? ""] ?? "";
  const args = [
    "check",
    "--containerizer",
    "process",
    "--network-private-endpoint",
    "192.0.2.7:4000",
  ];
  const read = readCommandLine({ args, env: {}, readFile: () => err("no") });
  assert(read.ok && read.value.type === "CHECK", "the line is in order");
  const { detail } = await checkFirewall(read.value.config, query, { hasWireGuard: true });
  expect(detail).toContain("4000/udp (WireGuard)");
});
