/** Tries rules like those of the CNI plugins, in a temporary network namespace. */
import { spawnSync } from "node:child_process";
import { BARE_ENVIRONMENT, SYSTEM_PATH } from "../../system/programs.ts";

const RULES = `*nat
-A POSTROUTING -m mark --mark 1 -m comment --comment trial -j MASQUERADE
-A PREROUTING -m addrtype --dst-type LOCAL -j MARK --set-xmark 1/1
-A PREROUTING -p tcp -m multiport --dports 80 -j DNAT --to-destination 127.0.0.1:80
COMMIT
*filter
-A FORWARD -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT
COMMIT
`;

/** iptables has no exit status of its own for this. */
const MISSING_MODULE =
  /^.*(?:missing kernel module|Couldn't load|unable to initialize table|Failed to initialize nft).*$/m;

/** A clause, if the kernel rejects the rules. Other checks report missing programs or rights. */
export function whyNoFirewallRules(programPath = SYSTEM_PATH): string | undefined {
  const env = { ...BARE_ENVIRONMENT, PATH: programPath };
  const options = { env, input: RULES, encoding: "utf8", timeout: 30_000 } as const;
  const { status, stderr } = spawnSync("unshare", ["--net", "iptables-restore"], options);
  const [line] = (status !== 0 && MISSING_MODULE.exec(stderr)) || [];
  const advice =
    "on Red Hat's family, install kernel-modules-extra and restart the agent; after a kernel upgrade, reboot";
  return line && `the kernel lacks modules for iptables (${line}); ${advice}`;
}
