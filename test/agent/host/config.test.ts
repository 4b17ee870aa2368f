import { describe, expect, test } from "vitest";
import { linkRetryMs } from "../../../agent/host/link/session.ts";
import { withDiscovered } from "../../../agent/machine-resources/machine.ts";
import { readCommandLine as readSources } from "../../../agent/options/config.ts";
import { formatResources, parseResourcesText } from "../../../worker/resources/text.ts";
import { assert } from "../../../worker/std/assert.ts";
import { err, ok } from "../../../worker/std/result.ts";

const files: { readonly [path: string]: string } = {
  "/etc/agent.json": `{"master": "http://file:1", "port": 6000, "json": true, "attributes": "rack:r1"}`,
  "/etc/typo.json": `{"masters": "http://file:1", "help": true}`,
  "/etc/list.json": "[]",
  "/etc/master": "http://from.file:1\n",
  "/etc/resources": "cpus:3\n",
  "/etc/mesos.json": `{"master": "http://x", "work_dir": "/w_d", "gc_delay": "2weeks"}`,
  "/etc/torn.json": "{",
  "/etc/port.json": `{"master": "http://file:1", "port": 65536, "json": "yes"}`,
  "/etc/ca.pem": "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n",
};

const readCommandLine = (args: readonly string[], env: Readonly<Record<string, string>>) =>
  readSources({
    args,
    env,
    readFile: (path) => {
      const text = files[path];
      return text === undefined ? err("the file cannot be read (ENOENT)") : ok(text);
    },
  });

describe("the command line", () => {
  test("the master comes from the option, else from RIMROCK_MASTER", () => {
    const env = { RIMROCK_MASTER: "https://m.example/c/one" };
    expect(readCommandLine([], env)).toMatchObject({
      value: { type: "RUN", config: { master: new URL("https://m.example/c/one") } },
    });
    expect(readCommandLine(["--master", "http://127.0.0.1:5050"], env)).toMatchObject({
      value: { config: { master: new URL("http://127.0.0.1:5050"), ip: "127.0.0.1", port: 5051 } },
    });
  });

  test("--help and --version need nothing else", () => {
    expect(readCommandLine(["--help"], {})).toEqual({ ok: true, value: { type: "HELP" } });
    expect(readCommandLine(["--version"], {})).toEqual({ ok: true, value: { type: "VERSION" } });
  });

  test("--domain is a region and a zone, and none when it is not given", () => {
    const domain = { fault_domain: { region: { name: "eu" }, zone: { name: "eu-1" } } };
    const master = ["--master", "http://x"];
    expect(readCommandLine([...master, "--domain", "eu/eu-1"], {})).toMatchObject({
      value: { config: { domain } },
    });
    expect(readCommandLine(master, {})).toMatchObject({ value: { config: { domain: undefined } } });
  });

  test("the command line overrides the environment, which overrides the file", () => {
    const env = { RIMROCK_AGENT_CONFIG: "/etc/agent.json", RIMROCK_AGENT_PORT: "6001" };
    expect(readCommandLine([], env)).toMatchObject({
      value: { config: { master: new URL("http://file:1"), port: 6001, jsonLog: true } },
    });
    expect(readCommandLine(["--port", "6002"], env)).toMatchObject({
      value: { config: { port: 6002, texts: { attributes: "rack:r1" } } },
    });
  });

  test("names may be written as in Mesos, on the command line and in the file", () => {
    const line = [
      "--master=http://x",
      "--work_dir=/w_d",
      "--gc_delay",
      "2weeks",
      "--insecure_local",
    ];
    const written = { workDirectory: "/w_d", collection: { delayMs: 1_209_600_000 } };
    expect(readCommandLine(line, {})).toMatchObject({
      value: { config: { ...written, insecureLocal: true } },
    });
    const file = ["--config", "/etc/mesos.json"];
    expect(readCommandLine(file, {})).toMatchObject({ value: { config: written } });
    expect(readCommandLine(["--master=http://x", "--no_such=1"], {})).toMatchObject({
      error: [expect.stringMatching(/'--no_such'/)],
    });
    const valued = ["--master=http://x", "--hostname", "--work_dir"];
    expect(readCommandLine(valued, {}).ok).toBe(false);
  });

  test("a file:// value means the file's content, or its path where a file is expected", () => {
    const line = ["--master=file:///etc/master", "--resources", "file:///etc/resources"];
    const read = readCommandLine([...line, "--work-dir", "file:///w"], {});
    assert(read.ok && read.value.type === "RUN", "the line is in order");
    const { master, resources, workDirectory } = read.value.config;
    expect([master.href, formatResources(resources), workDirectory]).toEqual([
      ...["http://from.file:1/", "cpus:3", "/w"],
    ]);
    const missing = ["--master", "http://x", "--resources", "file:///no"];
    expect(readCommandLine(missing, {})).toMatchObject({
      error: ["--resources file:///no: the file cannot be read (ENOENT)"],
    });
  });

  test.each<[string[], boolean]>([
    [["--json"], true],
    [["--json=true"], true],
    [["--json=false"], false],
    [["--no-json"], false],
    [["--no-json=false"], true],
  ])("switches are written as in Mesos: %s", (args, isOn) => {
    const env = { RIMROCK_AGENT_JSON: String(!isOn) };
    expect(readCommandLine(["--master", "http://x", ...args], env)).toMatchObject({
      value: { config: { jsonLog: isOn } },
    });
  });

  test("a switch takes no other value, and only a switch can be negated", () => {
    for (const word of ["--json=yes", "--no-hostname", "--no-such"]) {
      expect(readCommandLine(["--master", "http://x", word], {}).ok, word).toBe(false);
    }
  });

  test("the default role must be a valid role", () => {
    const master = ["--master", "http://x"];
    expect(readCommandLine([...master, "--default_role=web/api"], {})).toMatchObject({
      value: { config: { defaultRole: "web/api" } },
    });
    expect(readCommandLine([...master, "--default-role", "a b"], {})).toMatchObject({
      error: [expect.stringMatching(/^--default-role 'a b': /)],
    });
  });

  test("an empty variable is unset, and a switch can be turned off again", () => {
    const env = {
      RIMROCK_AGENT_CONFIG: "/etc/agent.json",
      RIMROCK_AGENT_PORT: "",
      RIMROCK_AGENT_JSON: "false",
    };
    expect(readCommandLine([], env)).toMatchObject({
      value: { config: { port: 6000, jsonLog: false } },
    });
  });

  test("an error names the option as the user wrote it", () => {
    const master = { RIMROCK_MASTER: "http://x" };
    expect(readCommandLine([], { ...master, RIMROCK_AGENT_IP: "a" })).toMatchObject({
      error: [expect.stringMatching(/^RIMROCK_AGENT_IP 'a' is not an IPv4/)],
    });
    expect(readCommandLine(["--config", "/etc/port.json"], {})).toMatchObject({
      error: ["json in /etc/port.json must be true or false, not 'yes'"],
    });
  });

  test("check reports errors instead of stopping at them", () => {
    expect(readCommandLine(["check", "--port", "0"], {})).toMatchObject({
      value: {
        type: "CHECK",
        mistakes: [expect.stringMatching(/no master/), expect.stringMatching(/--port '0'/)],
      },
    });
  });

  test("certificates are read at once", () => {
    const line = ["--master", "http://x", "--ca", "/etc/ca.pem"];
    expect(readCommandLine(line, {})).toMatchObject({
      value: { config: { certificates: files["/etc/ca.pem"] } },
    });
  });

  test("RIMROCK_CA names the certificates, unless the agent has its own setting", () => {
    const line = ["--master", "http://x"];
    const expected = { value: { config: { certificates: files["/etc/ca.pem"] } } };
    expect(readCommandLine(line, { RIMROCK_CA: "/etc/ca.pem" })).toMatchObject(expected);
    const env = { RIMROCK_CA: "/etc/none.pem" };
    expect(readCommandLine([...line, "--ca", "/etc/ca.pem"], env)).toMatchObject(expected);
    expect(readCommandLine(line, env)).toMatchObject({
      error: [expect.stringMatching(/^RIMROCK_CA /)],
    });
  });

  test("containerizers are named as in Mesos, and Docker's options are its own", () => {
    const line = ["--master", "http://x", "--containerizers", "docker, mesos"];
    const more = ["--docker-socket", "/run/d.sock", "--docker-config", '{"auths": {}}'];
    expect(readCommandLine([...line, ...more, "--docker-allow-privileged"], {})).toMatchObject({
      value: {
        config: {
          containerizers: ["docker", "mesos"],
          docker: {
            socketPath: "/run/d.sock",
            config: '{"auths": {}}',
            allowPrivileged: true,
            allowVulnerable: false,
          },
        },
      },
    });
    expect(readCommandLine(["--master", "http://x"], {})).toMatchObject({
      value: {
        config: { containerizers: ["mesos"], docker: { socketPath: "/var/run/docker.sock" } },
      },
    });
  });

  const refused: [string[], RegExp][] = [
    [["--config", "/etc/none.json"], /--config \/etc\/none.json: the file cannot be read/],
    [["--config", "/etc/torn.json"], /invalid JSON/],
    [["--config", "/etc/list.json"], /expected a JSON object/],
    [
      ["--master", "http://x", "--ca", "/etc/none.pem"],
      /--ca \/etc\/none.pem: the file cannot be read/,
    ],
    [["--master", "http://x", "--ca", "/etc/agent.json"], /contains no PEM certificate/],
    [["--nosuch"], /^unknown option '--nosuch'; see --help$/],
    [["--workdir", "/x"], /^unknown option '--workdir'; did you mean --work-dir\?/],
    [["--port"], /^--port requires a value/],
    [["--hostname", "-x"], /^the value of --hostname starts with a dash; write --hostname=VALUE/],
    [["--insecure-local=yes"], /^--insecure-local is a boolean flag: its value must be/],
    [["check", "this"], /unexpected argument 'this'/],
    [[], /RIMROCK_MASTER/],
    [["--master", "ftp://x"], /http:\/\/HOST:PORT/],
    [["--master", "http://u:p@x"], /must not contain a query, fragment or credentials/],
    [["--master", "http://x?y"], /must not contain a query, fragment or credentials/],
    [["--master", "http://x", "--port", "65536"], /from 1 to 65535/],
    [["--master", "http://x", "--ip", "10.0.0.256"], /IPv4/],
    [["--master", "http://x", "--hostname", "a b"], /host name/],
    [["--master", "http://x", "--resources", "cpus:-1"], /--resources/],
    [["--master", "http://x", "--attributes", "rack"], /--attributes/],
    [["--master", "http://x", "--domain", "eu"], /--domain 'eu' must be REGION\/ZONE/],
    [["--master", "http://x", "--domain", "eu/"], /eu\/eu-1/],
    [["--master", "http://x", "--domain", "a/b/c"], /REGION\/ZONE/],
    [["--master", "http://x", "--containerizer", "docker"], /process or cgroups/],
    [["--master", "http://x", "--containerizers", "docker,rkt"], /must be mesos, docker or/],
    [["--master", "http://x", "--containerizers", "mesos,mesos"], /must be mesos, docker or/],
    [
      ["--master", "http://x", "--docker-config", "/etc/none.json"],
      /none\.json: the file cannot be read/,
    ],
    [["--master", "http://x", "--docker-config", "/etc/torn.json"], /torn\.json is not JSON/],
    [["--master", "http://x", "--docker-config", "{secret"], /^--docker-config is not JSON; use/],
    [["--master", "http://x", "--listen", "all"], /--listen 'all' is not an IPv4/],
    [
      ["--master", "http://x", "--listen", "0.0.0.0", "--insecure-local"],
      /remove one of the two options/,
    ],
    [["--master"], /--help/],
    [["--what"], /--help/],
    [["stray"], /--help/],
  ];
  test("all unknown keys in a file are reported at once", () => {
    expect(readCommandLine(["--config", "/etc/typo.json"], {})).toMatchObject({
      error: [expect.stringMatching(/unknown option 'masters'/), expect.stringMatching(/'help'/)],
    });
  });

  test.each(refused)("%j is refused with what to do", (args, sentence) => {
    const read = readCommandLine(args, {});
    assert(!read.ok, "it is refused");
    expect(read.error).toHaveLength(1);
    expect(read.error[0]).toMatch(sentence);
  });
});

const USERS = ["--isolation", "namespaces/user,filesystem/linux", "--user-namespace-ids"];

describe("isolation", () => {
  const isolationOf = (...args: string[]) => {
    const read = readCommandLine(["--master", "http://x", ...args], {});
    assert(read.ok && read.value.type === "RUN", "the options are in order");
    return read.value.config.isolation;
  };

  test("without options the machine decides, and nothing is enforced on disks", () => {
    expect(isolationOf()).toEqual({
      deviceKinds: [],
      isolation: undefined,
      users: undefined,
      seccomp: undefined,
      allowedCapabilities: undefined,
      disk: { everyMs: 15_000, isEnforced: false },
      capsCpus: false,
      gpuDevices: undefined,
    });
  });

  test("GPUs are shared by minor number", () => {
    const { gpuShares } = isolationOf("--shared-gpus", "0:4,2:2");
    expect(Object.fromEntries(gpuShares)).toEqual({ 0: 4, 2: 2 });
    for (const text of ["0", "0:0", "0:1", "a:2", "0:2,0:3"])
      expect(
        JSON.stringify(readCommandLine(["--master", "http://x", "--shared-gpus", text], {})),
      ).toMatch(/GPU:SHARES|twice/);
  });

  test("Mesos' names are read, and those that stand for several", () => {
    const { isolation } = isolationOf("--isolation", "cgroups/all, posix/disk,filesystem/posix");
    expect([...(isolation ?? [])].toSorted()).toEqual([
      "cgroups/blkio",
      "cgroups/cpu",
      "cgroups/devices",
      "cgroups/mem",
      "cgroups/pids",
      "disk/du",
    ]);
  });

  test("capabilities are read as names, as Mesos' JSON, and all at once", () => {
    const allowed = (text: string) => isolationOf("--allowed-capabilities", text);
    expect(allowed("NET_RAW,CAP_KILL").allowedCapabilities).toEqual(["NET_RAW", "KILL"]);
    const json = '{"capabilities": ["NET_RAW", "KILL"]}';
    expect(allowed(json).allowedCapabilities).toEqual(["NET_RAW", "KILL"]);
    expect(allowed("ALL").allowedCapabilities).toContain("SYS_ADMIN");
    expect(allowed("").allowedCapabilities).toEqual([]);
  });

  test("quotas and GPUs", () => {
    const quota = ["--containerizer", "cgroups", "--enforce-container-disk-quota"];
    const args = [...quota, "--container-disk-watch-interval", "2secs", "--cgroups-enable-cfs"];
    expect(isolationOf(...args, "--nvidia-gpu-devices", "1, 0")).toMatchObject({
      disk: { everyMs: 2_000, isEnforced: true },
      capsCpus: true,
      gpuDevices: [1, 0],
    });
  });

  test.each([
    [
      ["--isolation", "cgroups/net_cls"],
      /unknown isolator 'cgroups\/net_cls'.*choose from cgroups\/cpu/,
    ],
    [["--isolation", ""], /unknown isolator ''/],
    [["--isolation", "linux/seccomp,filesystem/linux"], /needs --seccomp-config-dir/],
    [["--isolation", "namespaces/user,filesystem/linux"], /needs --user-namespace-ids/],
    [["--user-namespace-ids", "100000:65536"], /requires namespaces\/user in --isolation/],
    [[...USERS, "1000:65536"], /overlaps the IDs of the host's accounts/],
    [[...USERS, "100000"], /use FROM:COUNT/],
    [[...USERS, "4294967290:10"], /outside the valid ID range/],
    [["--seccomp-profile-name", "a.json"], /'a.json' needs --seccomp-config-dir/],
    [
      ["--seccomp-config-dir", "/p", "--seccomp-profile-name", "a", "--isolation", "cgroups/cpu"],
      /needs linux\/seccomp in --isolation/,
    ],
    [["--isolation", "volume/host_path"], /without filesystem\/linux/],
    [["--isolation", "cgroups/cpu", "--enforce-container-disk-quota"], /needs; add disk\/du/],
    [["--allowed-capabilities", "NET_ROW"], /unknown capability 'NET_ROW'/],
    [["--container-disk-watch-interval", "0secs"], /not a duration above 0/],
    [["--nvidia-gpu-devices", "0,0"], /distinct device minor numbers/],
    [["--nvidia-gpu-devices", "GPU-1"], /minor numbers/],
    [["--devices", "fuse"], /'fuse' is not KIND or KIND:SHARES/],
    [["--devices", "example.com/fuse:0"], /is not KIND or KIND:SHARES \(1 to 9999\)/],
    [["--devices", "a.com/b,a.com/b:2"], /lists a.com\/b twice/],
    [["--devices", "nvidia.com/gpu"], /NVIDIA GPUs are offered without it/],
    [["--devices", "amd.com/gpu:2"], /GPUs cannot be shared/],
  ])("%j is refused", (args, sentence) => {
    const read = readCommandLine(["--master", "http://x", ...args], {});
    assert(!read.ok, "it is refused");
    expect(read.error).toHaveLength(1);
    expect(read.error[0]).toMatch(sentence);
  });
});

describe("discovered resources", () => {
  const machine = { cpus: 8, memBytes: 16 * 2 ** 30, diskBytes: 100 * 2 ** 30 };
  const text = (given: string, more = {}, defaultRole = "*") => {
    const parsed = parseResourcesText(given, { defaultRole });
    assert(parsed.ok, "the text is in order");
    return formatResources(withDiscovered(parsed.value, { ...machine, ...more }, defaultRole));
  };

  test("all processors, memory less 1 GB, disk less 5 GB, ports 31000 to 32000", () => {
    expect(text("")).toBe("cpus:8; disk:97280; mem:15360; ports:[31000-32000]");
  });

  test("half of a small machine", () => {
    const small = { memBytes: 2 ** 30, diskBytes: 2 * 2 ** 30 };
    expect(text("", small)).toBe("cpus:8; disk:1024; mem:512; ports:[31000-32000]");
  });

  test("a given resource is not discovered, whatever role it is reserved for", () => {
    expect(text("cpus(web):2;ports:[1-2]")).toBe("cpus(web):2; disk:97280; mem:15360; ports:[1-2]");
  });

  test("resources without a role get the default role, discovered or given", () => {
    const reserved = "cpus(web):2; disk(web):97280; mem:64; ports(web):[31000-32000]";
    expect(text("cpus:2;mem(*):64", {}, "web")).toBe(reserved);
  });

  test("a disk of unknown size is not offered", () => {
    expect(text("", { diskBytes: 0 })).toBe("cpus:8; mem:15360; ports:[31000-32000]");
  });
});

describe("back-off", () => {
  test("the first eight attempts come after 50 to 250 ms", () => {
    for (let attempt = 1; attempt <= 8; attempt++) {
      expect(linkRetryMs(attempt, 60_000, 0)).toBe(50);
      expect(linkRetryMs(attempt, 60_000, 0.999)).toBeLessThan(250);
    }
  });

  test("later ones are spread over 1 s, doubling to the cap", () => {
    expect(linkRetryMs(9, 60_000, 0.5)).toBe(500);
    expect(linkRetryMs(10, 60_000, 0.5)).toBe(1_000);
    expect(linkRetryMs(100, 60_000, 0.5)).toBe(30_000);
    expect(linkRetryMs(100, 2_000, 0.5)).toBe(1_000);
  });
});
