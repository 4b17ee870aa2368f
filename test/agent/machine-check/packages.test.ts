import { expect, test } from "vitest";
import { installAdvice } from "../../../agent/machine-check/packages.ts";

const ROCKY = 'ID="rocky"\nID_LIKE="rhel centos fedora"\nPLATFORM_ID="platform:el9"';
const ROCKY_10 = ROCKY.replace("el9", "el10");
const JAMMY = "ID=ubuntu\nID_LIKE=debian\nUBUNTU_CODENAME=jammy";
const APT = "run: apt-get update && apt-get install";
const says = (text) => expect.stringContaining(text);

test.each([
  ["install zstd and xz-utils", "ID=debian", [`${APT} zstd xz-utils`]],
  ["install zstd and xz-utils", ROCKY, ["run: dnf install zstd xz"]],
  [
    "install iproute2. Also install conntrack; ...",
    ROCKY,
    ["run: dnf install iproute iproute-tc conntrack-tools"],
  ],
  [
    "install util-linux and bsdutils",
    'ID="rhel"\nID_LIKE="fedora"',
    ["run: dnf install util-linux"],
  ],
  ["install bsdutils", "ID=fedora", ["run: dnf install util-linux-script"]],
  ["install iptables, or set", "ID=ubuntu\nID_LIKE=debian", [`${APT} iptables`]],
  ["install util-linux-extra", "ID=debian", [`${APT} util-linux-extra`]],
  ["install crun or runc and perl-base", "ID=debian", [`${APT} crun perl-base`]],
  ["install crun or runc", JAMMY, [`${APT} runc`]],
  ["install crun", JAMMY, [says("crun is too old")]],
  ["install restic", JAMMY, [says("download restic 0.14")]],
  ["install restic", ROCKY, [says("EPEL"), "run: dnf install restic"]],
  ["install kernel-modules-extra", ROCKY, ["run: dnf install kernel-modules-extra-$(uname -r)"]],
  ["install kernel-modules-extra", "ID=debian", []],
  [
    "install containernetworking-plugins and iptables",
    ROCKY_10,
    [says("into /opt/cni/bin"), "run: dnf install iptables-nft"],
  ],
  ["install util-linux 2.40 or later", "ID=debian", []],
  ["install the missing programs there", "ID=debian", []],
  ["install zstd", "ID=nixos", []],
])("'%s' on %j gives the advice %j", (message, osRelease, advice) => {
  expect(installAdvice(message, osRelease)).toEqual(advice);
});
