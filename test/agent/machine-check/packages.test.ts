import { expect, test } from "vitest";
import { installCommand } from "../../../agent/machine-check/packages.ts";

const ROCKY = 'ID="rocky"\nID_LIKE="rhel centos fedora"';

test.each([
  ["install zstd and xz-utils", "ID=debian", "apt-get update && apt-get install zstd xz-utils"],
  ["install zstd and xz-utils", ROCKY, "dnf install zstd xz"],
  ["install iproute2. Also install conntrack; ...", ROCKY, "dnf install iproute conntrack-tools"],
  ["install util-linux and bsdutils", 'ID="rhel"', "dnf install util-linux"],
  [
    "install iptables, or set",
    "ID=ubuntu\nID_LIKE=debian",
    "apt-get update && apt-get install iptables",
  ],
  ["install util-linux 2.40 or later", "ID=debian", undefined],
  ["install the missing programs there", "ID=debian", undefined],
  ["install zstd", "ID=nixos", undefined],
])("'%s' on %j gives the command %s", (message, osRelease, command) => {
  expect(installCommand(message, osRelease)).toBe(command);
});
