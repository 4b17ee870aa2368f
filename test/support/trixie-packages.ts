/** Debian 13's packages, unpacked. Nothing of the machine's own packages or lists is touched. */
import { execFileSync } from "node:child_process";
import { existsSync, mkdirSync, readdirSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";

// Relative to the checkout: a bundle that includes this file may be anywhere.
const CACHE = join(process.cwd(), "node_modules/.cache/rimrock-trixie");
const sourceAt = (mirror: string): string => `Types: deb
URIs: ${mirror}
Suites: trixie
Components: main
Signed-By: /usr/share/keyrings/debian-archive-keyring.gpg
`;

/** Returns a folder with the files of the packages `names`. */
export function trixiePackages(names: readonly string[]): string {
  const packages = join(CACHE, names.join("+"));
  if (!existsSync(packages)) download(names, packages);
  return packages;
}

/** Must be atomic: concurrent tests do the same. */
function download(names: readonly string[], packages: string): void {
  const work = join(CACHE, `work.${process.pid}`);
  for (const name of ["lists/partial", "archives/partial", "root"]) {
    mkdirSync(join(work, name), { recursive: true });
  }
  writeFileSync(join(work, "trixie.sources"), sourceAt(debianMirror()));
  const options = [
    `Dir::Etc::sourcelist=${work}/trixie.sources`,
    ...["Dir::Etc::sourceparts=-", `Dir::State::lists=${work}/lists`, `Dir::Cache=${work}`],
    ...["APT::Sandbox::User=root", "Debug::NoLocking=true"],
  ].flatMap((option) => ["-o", option]);
  const quietly = { cwd: work, stdio: "pipe" } as const;
  execFileSync("apt-get", [...options, "-qq", "update"], quietly);
  execFileSync("apt-get", [...options, "-q", "download", ...names], quietly);
  for (const name of readdirSync(work).filter((file) => file.endsWith(".deb"))) {
    execFileSync("dpkg-deb", ["-x", join(work, name), join(work, "root")]);
  }
  if (!existsSync(packages)) renameSync(join(work, "root"), packages);
  rmSync(work, { recursive: true, force: true });
}

/** The Debian mirror that this machine uses. */
function debianMirror(): string {
  const which = ["indextargets", "--format", "$(REPO_URI)", "Created-By: Packages"];
  const said = execFileSync("apt-get", [...which, "Origin: Debian"], { encoding: "utf8" });
  const mirror = said.split("\n").find((uri) => uri !== "" && !uri.includes("security"));
  if (mirror === undefined) throw new Error("apt knows no source of Debian's packages");
  return mirror;
}
