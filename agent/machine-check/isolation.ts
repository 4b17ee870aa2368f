/** Checks of the isolation that containers would get with the current options. */

import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { DEFAULT_CAPABILITIES } from "../../worker/protocol/tasks/isolation.ts";
import type { Result } from "../../worker/std/result.ts";
import { parseMounts } from "../containerizer/cgroups/hierarchy.ts";
import { findRuntime } from "../containerizer/cgroups/oci/find-runtime.ts";
import { readFilter, whyNoFilters } from "../containerizer/cgroups/seccomp/filters.ts";
import { reportIsolation, whyNoUserNamespaces } from "../containerizer/cgroups/space/host-facts.ts";
import { delegatedRoot } from "../containerizer/cgroups/systemd-scope.ts";
import type { SeccompOptions } from "../containerizer/containerizer.ts";
import { loadProfile } from "../containerizer/images/apparmor.ts";
import { whyNoImages } from "../containerizer/images/machine.ts";
import { DEFAULT_REGISTRY } from "../containerizer/images/options.ts";
import type { OciRuntime } from "../containerizer/images/spec.ts";
import { describeRuntime } from "../containerizer/images/support.ts";
import { containerizers } from "../containerizer/index.ts";
import { findSpareParent } from "../containerizer/spare-support.ts";
import { findDocker } from "../machine-resources/docker.ts";
import type { Config } from "../options/config.ts";
import type { ContainerizerReason } from "../options/containers.ts";
import { errnoOf, readIfReadable } from "../system/files.ts";
import { captureProgram } from "../system/programs.ts";
import type { Check, Finding } from "./machine.ts";

/** Not worth a warning: the host has no GPU, or a private /dev does the job. */
const HARMLESS: readonly string[] = ["gpu/nvidia", "cgroups/devices"];

const NO_IMAGES: Finding = {
  state: "OK",
  detail: "not needed, because the agent does not run images itself",
};

/** How to enable isolation, by the reason that it is off. */
const ADVICE: { readonly [R in ContainerizerReason]: string } = {
  NAMED: "remove --containerizer process, and run the agent as root",
  ISOLATION: "remove --isolation, and run the agent as root",
  ROOT: "start the agent with --containerizer cgroups",
  NOT_ROOT: "run the agent as root",
};

export const isolationCheck: Check = {
  title: "isolation",
  run: ({ config }): Finding => {
    if (config.containerizer !== "cgroups") {
      return {
        state: "LACKING",
        detail: `the ${config.containerizer} containerizer does not isolate tasks`,
        advice: ADVICE[config.containerizerReason],
      };
    }
    const { isolation, allowedCapabilities, seccomp, users, disk } = config.isolation;
    const names = { runtimeDirectory: tmpdir(), cgroupRoot: "rimrock-check" };
    const options = { ...names, isolation, allowedCapabilities, seccomp, users, disk };
    const report = reportIsolation(options);
    if (report === undefined) return { state: "LACKING", detail: "cgroups are not available" };
    const works = report.works.join(", ");
    const lacks = report.lacking.map(({ isolator, why }) => `${isolator} (${why})`).join("; ");
    if (report.lacking.every(({ isolator }) => HARMLESS.includes(isolator))) {
      return { state: "OK", detail: lacks === "" ? works : `${works}; not available: ${lacks}` };
    }
    const advice =
      "install util-linux, run the agent as root, or remove these isolators from --isolation";
    return { state: "LACKING", detail: `${works}; not available: ${lacks}`, advice };
  },
};

export const spareCpusCheck: Check = {
  title: "spare CPUs",
  run: async ({ config }): Promise<Finding> => {
    const hasDocker = config.looksForDocker && (await findDocker(config.docker, () => {}));
    const containerizers = hasDocker ? (["mesos", "docker"] as const) : config.containerizers;
    const found = await findSpareParent({ ...config, containerizers });
    if (found.ok) return { state: "OK", detail: "tasks on them run under cpu.idle" };
    const detail = `not offered, because tasks on them could slow down others: ${found.error}`;
    return { state: "LACKING", detail };
  },
};

export const cgroupsCheck: Check = {
  title: "cgroups",
  run: () => {
    const mounts = parseMounts(readFileSync("/proc/self/mountinfo", "utf8"));
    const unified = mounts.find(({ type }) => type === "cgroup2");
    const listed = unified && controllersOf(unified.directory);
    // On a hybrid host, the v2 tree has only the controllers that v1 does not use.
    if (unified !== undefined && listed?.includes("memory") === true) {
      return { state: "OK", detail: `v2 at ${unified.directory}: ${listed.join(", ")}` };
    }
    const known = ["cpu", "cpuacct", "cpuset", "memory", "pids", "blkio", "devices", "freezer"];
    const v1 = known.filter((name) =>
      mounts.some(({ type, options }) => type === "cgroup" && options.includes(name)),
    );
    if (v1.length > 0) return { state: "OK", detail: `v1: ${v1.join(", ")}` };
    return {
      state: "LACKING",
      detail:
        "no cgroup hierarchy with controllers is mounted, so task resource limits cannot be enforced",
      advice: "mount cgroup2 at /sys/fs/cgroup, or delegate its controllers to this machine",
    };
  },
};

function controllersOf(folder: string): readonly string[] {
  const listed = readIfReadable(`${folder}/cgroup.controllers`) ?? "";
  return listed.trim().split(" ").filter(Boolean);
}

const PROBE = { timeout: 5_000 };

const NAMESPACES = ["mount", "pid", "ipc", "uts", "user"] as const;

export const namespacesCheck: Check = {
  title: "namespaces",
  run: async () => {
    const tried = await Promise.all(
      NAMESPACES.map(async (name) => {
        const more = name === "user" ? ["--map-root-user"] : name === "pid" ? ["--fork"] : [];
        const { code } = await captureProgram("unshare", [`--${name}`, ...more, "true"], PROBE);
        return { name, works: code === 0 };
      }),
    );
    const works = tried.filter((one) => one.works).map(({ name }) => name);
    const lacks = tried.filter((one) => !one.works).map(({ name }) => name);
    if (lacks.length === 0) return { state: "OK", detail: works.join(", ") };
    const detail = `not available: ${lacks.join(", ")}${works.length === 0 ? "" : ` (available: ${works.join(", ")})`}`;
    const setting = lacks.includes("user") ? whyNoUserNamespaces() : undefined;
    const allow = setting ?? "enable these namespaces in the kernel settings";
    const advice = process.geteuid?.() === 0 ? allow : "run the agent as root";
    return { state: "LACKING", detail, advice };
  },
};

export const selinuxCheck: Check = {
  title: "SELinux",
  run: (): Finding => {
    if (readIfReadable("/sys/fs/selinux/enforce")?.trim() !== "1")
      return { state: "OK", detail: "not enforcing" };
    return {
      state: "LACKING",
      detail: "enforcing mode is not supported: the agent does not label sandboxes or volumes",
      advice:
        "if tasks are denied access (see `ausearch -m avc`), run `setenforce 0`, and set SELINUX=permissive in /etc/selinux/config",
    };
  },
};

export const appArmorCheck: Check = {
  title: "AppArmor",
  run: ({ config }): Finding => {
    if (config.containerizer !== "cgroups" || !config.images.isEnabled) return NO_IMAGES;
    const profile = loadProfile();
    if (!profile.ok) return { state: "LACKING", detail: profile.error };
    const detail = profile.value ? `containers get the profile ${profile.value}` : "not in use";
    return { state: "OK", detail };
  },
};

export const seccompCheck: Check = {
  title: "seccomp",
  run: ({ config }): Finding => {
    const { seccomp, allowedCapabilities = DEFAULT_CAPABILITIES } = config.isolation;
    const lacking = whyNoFilters();
    if (lacking !== undefined) {
      const state = seccomp?.defaultProfile === undefined ? "LACKING" : "FAILED";
      const tasks = "tasks that request a seccomp profile are rejected, unless crun starts them";
      return { state, detail: `${tasks}: ${lacking}` };
    }
    if (seccomp === undefined) {
      return {
        state: "OK",
        detail: "supported; no profiles are configured (--seccomp-config-dir)",
      };
    }
    return profilesFinding(seccomp, (name) =>
      readFilter(seccomp.configDirectory, name, allowedCapabilities),
    );
  },
};

function profilesFinding(
  { configDirectory, defaultProfile }: SeccompOptions,
  read: (name: string) => ReturnType<typeof readFilter>,
): Finding {
  let names: readonly string[];
  try {
    names = readdirSync(configDirectory).filter((name) => name.endsWith(".json"));
  } catch (cause) {
    const advice = "create the directory, or choose another with --seccomp-config-dir";
    return { state: "FAILED", detail: `${configDirectory}: ${errnoOf(cause)}`, advice };
  }
  const all = [...new Set([...names, ...(defaultProfile === undefined ? [] : [defaultProfile])])];
  const remarks = all.flatMap((name) => {
    const filter = read(name);
    if (!filter.ok) return [filter.error];
    const { unknownNames } = filter.value;
    if (unknownNames.length === 0) return [];
    return [`${name} allows unknown system calls: ${unknownNames.join(", ")}`];
  });
  const detail = [`${configDirectory}: ${all.join(", ") || "no *.json"}`, ...remarks].join("; ");
  if (defaultProfile !== undefined && !read(defaultProfile).ok) return { state: "FAILED", detail };
  return { state: remarks.length === 0 ? "OK" : "LACKING", detail };
}

/** One check per containerizer. Only the configured ones must work. */
export const containerizerChecks: readonly Check[] = Object.entries(containerizers).map(
  ([name, module]) => ({
    title: `containerizer ${name}`,
    run: async ({ config }): Promise<Finding> => {
      const runtimeDirectory = mkdtempSync(join(tmpdir(), "rimrock-check-"));
      try {
        const unit = `rimrock-check-${process.pid}.scope`;
        const root = name === "cgroups" ? await delegatedRoot({ unit }) : undefined;
        const works = await module.check({
          runtimeDirectory,
          cgroupRoot: (root?.ok && root.value) || "rimrock-check",
          docker: config.docker,
        });
        if (works.ok && root?.ok === false)
          return { state: "LACKING", detail: `tasks belong to no unit, because ${root.error}` };
        if (works.ok) return { state: "OK", detail: module.summary };
        const isChosen =
          name === "docker"
            ? config.containerizers.includes(name)
            : config.containerizers.includes("mesos") && name === config.containerizer;
        return { state: isChosen ? "FAILED" : "LACKING", detail: works.error.why };
      } finally {
        rmSync(runtimeDirectory, { recursive: true, force: true });
      }
    },
  }),
);

export const imagesCheck: Check = {
  title: "images without Docker",
  run: async ({ config }): Promise<Finding> => {
    const { isEnabled, source, storeDirectory } = config.images;
    if (config.containerizer !== "cgroups" || !isEnabled) {
      const detail = "tasks can use container images only through a Docker daemon";
      const advice = isEnabled
        ? "run the agent as root, with the cgroups containerizer"
        : "remove --image-providers";
      return { state: "LACKING", detail, advice };
    }
    const wanted = storeDirectory ?? join(config.workDirectory, "images");
    const directory = mkdtempSync(join(existing(wanted), "rimrock-check-"));
    try {
      const why = await whyNoImages(directory, { hasRuntime: (await runtimeOf(config)).ok });
      if (why !== undefined) return { state: "LACKING", detail: why };
      const from = source.kind === "FOLDER" ? source.path : (source.url?.href ?? DEFAULT_REGISTRY);
      return { state: "OK", detail: `stored in ${wanted}; default registry: ${from}` };
    } finally {
      rmSync(directory, { recursive: true, force: true });
    }
  },
};

export const runtimeCheck: Check = {
  title: "OCI runtime",
  run: async ({ config }): Promise<Finding> => {
    if (config.containerizer !== "cgroups" || !config.images.isEnabled) return NO_IMAGES;
    const runtime = await runtimeOf(config);
    const detail = describeRuntime(runtime);
    if (!runtime.ok) return { state: "LACKING", detail };
    if (runtime.value.init) return { state: "OK", detail };
    const init = "`init: true` uses the agent's own init, whose /proc/1/fd no container can open";
    return { state: "OK", detail: `${detail}; without tini or catatonit, ${init}` };
  },
};

/** Two checks share one trial. */
const runtimes = new WeakMap<Config, Result<OciRuntime, string>>();

async function runtimeOf(config: Config): Promise<Result<OciRuntime, string>> {
  const known = runtimes.get(config);
  if (known !== undefined) return known;
  const { runtimeChoice, storeDirectory } = config.images;
  const wanted = storeDirectory ?? join(config.workDirectory, "images");
  const runtimeDirectory = mkdtempSync(join(existing(wanted), "rimrock-check-"));
  try {
    const root = await delegatedRoot({ unit: `rimrock-check-oci-${process.pid}.scope` });
    const cgroupRoot = (root.ok && root.value) || "rimrock-check";
    const profile = loadProfile();
    const appArmorProfile = profile.ok ? profile.value : undefined;
    const options = { ...config.isolation, runtimeDirectory, cgroupRoot, appArmorProfile };
    const runtime = await findRuntime(runtimeChoice, options, runtimeDirectory);
    runtimes.set(config, runtime);
    return runtime;
  } finally {
    rmSync(runtimeDirectory, { recursive: true, force: true });
  }
}

/** The nearest existing ancestor: only the file system matters. */
function existing(path: string): string {
  if (existsSync(path)) return path;
  const parent = dirname(path);
  return parent === path ? tmpdir() : existing(parent);
}
