/** The installer's offer of packages. Stand-ins for the package managers record their calls. */
import { spawnSync } from "node:child_process";
import * as fs from "node:fs";
import { tmpdir } from "node:os";
import { basename, dirname, join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { installScript } from "../../worker/http/install-script.ts";
import { FEATURE_PACKAGES } from "../../worker/protocol/agents/packages.ts";

const APT = "install -y --no-install-recommends conntrack restic";

const ROCKY_10 = 'ID="rocky"\nID_LIKE="rhel centos fedora"\nPLATFORM_ID="platform:el10"';
const JAMMY = "ID=ubuntu\nID_LIKE=debian\nUBUNTU_CODENAME=jammy";

/**
 * `typed`: what the user types, if there is a terminal. `set`: the variables of the flags.
 * `lacks`: programs and kernel modules. `crun`: its version.
 */
function offer({
  os = "ID=debian",
  set = "",
  typed = "",
  lacks = "conntrack restic",
  crun = "1.21",
  status = 0,
}) {
  const folder = fs.mkdtempSync(join(tmpdir(), "rimrock-packages-"));
  onTestFinished(() => fs.rmSync(folder, { recursive: true }));
  const write = (path: string, text: string): void => {
    fs.mkdirSync(dirname(join(folder, path)), { recursive: true });
    fs.writeFileSync(join(folder, path), text, { mode: 0o755 });
  };
  write("etc/os-release", `${os}\n`);
  write("calls", "");
  const paths = [
    ...FEATURE_PACKAGES.map(
      ({ program: it }) => `usr/${it === "portmap" ? "lib/cni" : "sbin"}/${it}`,
    ),
    ...["wireguard", "xt_comment", "sch_ingress"].map((name) => `sys/module/${name}/`),
    "usr/bin/crun",
  ];
  for (const path of paths.filter((it) => !lacks.split(" ").includes(basename(it))))
    if (path.endsWith("/")) write(`${path}refcnt`, "");
    else write(path, path.endsWith("crun") ? `#!/bin/sh\necho crun version ${crun}\n` : "");
  write("path/uname", "#!/bin/sh\necho 6.12.0\n");
  for (const name of ["apt-get", "dnf"])
    write(`path/${name}`, `#!/bin/sh\necho ${name} "$@" >>calls; exit ${status}\n`);
  for (const name of ["sh", "grep", "head", "timeout"])
    fs.symlinkSync(`/usr/bin/${name}`, join(folder, "path", name));
  const steps = `PATH=$PWD/path root= dry_run=no packages=no ${set}; find_packages; offer_packages`;
  // The folder stands for the machine's disk, also without --root.
  const script = installScript({ controlPlane: "", digest: "" }).replace(
    /\$root(?=\$folder|\/etc\/os-release)|(?=\/sys\/module)/g,
    ".",
  );
  write(
    "install",
    script.replace(/main "\$@"\n$/, () => `${steps}\necho continued\n`),
  );
  const line = "cat install | sh -s";
  const [program = "", ...args] = typed
    ? ["script", "-qec", line, "/dev/null"]
    : ["sh", "-c", line];
  const ran = spawnSync(program, args, { cwd: folder, input: typed, encoding: "utf8" });
  return { said: ran.stdout + ran.stderr, calls: fs.readFileSync(join(folder, "calls"), "utf8") };
}

test.each([{ typed: "y\n" }, { set: "packages=yes" }])("%o installs what is missing", (given) => {
  const { said, calls } = offer(given);
  expect(calls).toBe(`apt-get update\napt-get ${APT}\n`);
  expect(said.includes("[y/N]")).toBe("typed" in given);
  expect(said).toMatch(/still missing.*continued/s);
});

test("Red Hat's family gets its own names", () => {
  const { calls } = offer({ os: 'ID="rocky"\nID_LIKE="rhel centos fedora"', set: "packages=yes" });
  expect(calls).toBe("dnf install -y --setopt=strict=0 conntrack-tools restic\n");
});

test.each([
  [{ lacks: "ip tc perl tar crun" }, "iproute2 perl-base tar crun", ""],
  [{ lacks: "wireguard xt_comment" }, "wireguard-go", ""],
  [{ lacks: "", crun: "0.17" }, "runc", ""],
  [{ lacks: "", crun: "1.2" }, "runc", ""],
  [{ lacks: "crun restic", os: JAMMY }, "runc", "download restic 0.14"],
  [{ lacks: "script tc", os: "ID=fedora" }, "util-linux-script iproute iproute-tc", ""],
  [{ lacks: "portmap xt_comment", os: ROCKY_10 }, "kernel-modules-extra-6.12.0", "/opt/cni/bin"],
])("%o installs %s", (given, packages, note) => {
  const { said, calls } = offer({ ...given, set: "packages=yes" });
  expect(/install -y \S+ (.*)/.exec(calls)?.[1]).toBe(packages);
  expect(said).toContain(note);
});

test.each([
  [{}, `--install-packages, or run as root: apt-get update && apt-get ${APT}`],
  [{ typed: "n\n" }, "no packages were installed"],
  [{ typed: "\n" }, "no packages were installed"],
  [{ typed: "y\n", set: "dry_run=yes" }, "would offer to run: apt-get"],
  [{ set: "packages=yes dry_run=yes" }, "would run: apt-get"],
  [
    { set: "packages=yes root=/image" },
    "--root installs no packages; on that system, run: apt-get",
  ],
  [{ set: "packages=yes", os: "ID=alpine" }, "only on Debian, Ubuntu, RHEL, Fedora"],
])("%o installs nothing, and says why", (given, message) => {
  const { said, calls } = offer(given);
  expect([said, calls]).toEqual([expect.stringContaining(message), ""]);
  expect(said).toContain("continued");
});

test("a machine that has everything gets no offer", () => {
  expect(offer({ lacks: "", set: "packages=yes" })).toEqual({ said: "continued\n", calls: "" });
});

test("a failure of the package manager stops the installation", () => {
  const { said } = offer({ set: "packages=yes", status: 100 });
  expect(said).toContain("failed, so the agent was not installed");
  expect(said).not.toContain("continued");
});

/** Runs the end of the installer: from the check to the start, with stand-ins for what it calls. */
function finish(standIns: string): string {
  const folder = fs.mkdtempSync(join(tmpdir(), "rimrock-install-"));
  onTestFinished(() => fs.rmSync(folder, { recursive: true }));
  const script = installScript({ controlPlane: "", digest: "" });
  const [end] = /say "checking this machine:".*?\n {2}apply\n/s.exec(script);
  const steps = `work=$PWD root=$PWD force=no log=$PWD/var/lib/rimrock-agent/meta/log/log
    mkdir -p "$(dirname $log)"; echo "1 registered as S0" >$log
    check_machine() { [ -e installed ] && echo "ok restic" || echo "warning restic"; }
    find_packages() { :; }; offer_packages() { :; }; apply() { start_service; }
    systemctl() { :; }; sync() { :; }; sleep() { :; }
    ${standIns}
    ${end}`;
  const input = script.replace(/main "\$@"\n$/, () => steps);
  const { stdout, stderr } = spawnSync("sh", ["-s"], { cwd: folder, input, encoding: "utf8" });
  return stdout + stderr;
}

test("the check's report appears once, and warns only of packages that stay missing", () => {
  const installs = "offer_packages() { touch installed; has_new_packages=yes; }";
  expect(finish("").match(/\w+ restic/g)).toEqual(["warning restic"]);
  expect(finish(installs).match(/\w+ restic/g)).toEqual(["ok restic"]);
});

test.each([
  ['[ $1 != restart ] || echo "2 registered as S0" >>$log', "the agent has joined"],
  [":", "has not joined within 30 s"],
  ["[ $1 != restart ] || mv $log $log.1", "has not joined within 30 s"],
  ["[ $1 != is-active ]", "exited right after starting"],
])("the installer waits for a new registration: %s", (systemctl, message) => {
  expect(finish(`systemctl() { ${systemctl}; }`)).toContain(message);
});
