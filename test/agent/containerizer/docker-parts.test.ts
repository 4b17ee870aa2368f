/** The parts of the docker containerizer that need no daemon. */
import assert from "node:assert/strict";
import { chmodSync, mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { createServer, type Server } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, describe, test, vi } from "vitest";
import { describeLaunchError } from "../../../agent/containerizer/containerizer.ts";
import { credentialsFor } from "../../../agent/containerizer/docker/credentials.ts";
import {
  checkDocker,
  DOCKER_DEFAULTS,
  knownEscape,
  openEscape,
} from "../../../agent/containerizer/docker/docker.ts";
import { Engine } from "../../../agent/containerizer/docker/engine.ts";
import { EngineCalls } from "../../../agent/containerizer/docker/engine-calls.ts";
import { entryOf, type Frame, framesOf } from "../../../agent/containerizer/docker/exec-streams.ts";
import { imageName } from "../../../worker/protocol/docker/image-name.ts";
import { newContainerId } from "./harness.ts";

let folder = "";
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), "rimrock-docker-parts-"));
});
afterEach(() => {
  vi.unstubAllEnvs();
  rmSync(folder, { recursive: true, force: true });
});

test("an image's name is read as Docker reads it", () => {
  const sum = `sha256:${"a".repeat(64)}`;
  const names: readonly (readonly [string, string, string, string])[] = [
    ["busybox", "docker.io", "busybox", "latest"],
    ["team/app:1.2", "docker.io", "team/app", "1.2"],
    ["localhost/app", "localhost", "localhost/app", "latest"],
    ["127.0.0.1:5000/a/b:x", "127.0.0.1:5000", "127.0.0.1:5000/a/b", "x"],
    [`r.example.com/a@${sum}`, "r.example.com", "r.example.com/a", sum],
    [`r.example.com/a:1@${sum}`, "r.example.com", "r.example.com/a", sum],
  ];
  for (const [text, registry, repository, version] of names) {
    assert.deepEqual(imageName(text), { ok: true, value: { text, registry, repository, version } });
  }
  const bad = [
    "",
    "A",
    "a b",
    "a:",
    "a@sha256:1",
    "/a",
    "a//b",
    "a?x=y",
    "-x",
    "a:b:c",
    "a".repeat(600),
  ];
  for (const text of bad) assert.equal(imageName(text).ok, false, text);
});

test("recognizes versions with container escapes, and distributions' fixes", () => {
  const known = (engine: string, runc?: string) => knownEscape({ engine, runc });
  assert.match(
    known("18.09.1") ?? "",
    /^Docker 18\.09\.1 has a container escape vulnerability \(CVE-2019-5736\)/,
  );
  assert.match(known("17.12.1-ce") ?? "", /upgrade it to 18\.09\.2/);
  assert.match(known("18.06.1-ce") ?? "", /18\.06\.1-ce/);
  for (const fine of ["18.06.2-ce", "18.09.2", "20.10.24+dfsg1", "dev"]) {
    assert.equal(known(fine), undefined, fine);
  }
  assert.match(known("20.10.0", "1.0.0-rc6+dev") ?? "", /runc 1\.0\.0-rc6\+dev .*CVE-2019-5736/);
  assert.match(known("20.10.0", "1.0.0-rc93") ?? "", /CVE-2024-21626/);
  assert.match(known("20.10.24", "1.1.5+ds1-1") ?? "", /upgrade it to 1\.1\.12/);
  assert.match(known("20.10.24", "1.1.11") ?? "", /CVE-2024-21626/);
  assert.equal(known("20.10.24", "1.1.5+ds1-1+deb12u1"), undefined, "Debian's own fix");
  assert.match(known("24.0.5", "1.1.7-0ubuntu1~22.04.1") ?? "", /CVE-2024-21626/);
  const newer = /\(CVE-2025-31133, .*-52565, .*-52881\); upgrade it to 1\.2\.8, 1\.3\.3 or later/;
  const bad = ["1.1.12", "1.1.7-0ubuntu1~22.04.2", "1.2.5", "1.2.7", "1.3.0-rc.1", "1.3.2"];
  for (const runc of [...bad, "1.4.0-rc.2", "1.2.5-0-g59923ef"]) {
    assert.match(known("28.0.1", runc) ?? "", newer, runc);
  }
  for (const runc of ["1.2.8", "1.2.9", "1.3.3", "1.3.3-0ubuntu1~24.04.2", "1.4.0-rc.3", "1.4.0"]) {
    assert.equal(known("28.0.1", runc), undefined, runc);
  }
});

test("a version that its distribution has no fix for is named, and used", () => {
  const open = (runc: string) => openEscape({ engine: "26.1.5", runc });
  for (const runc of ["1.0.0~rc93+ds1-5+deb11u5", "1.1.5+ds1-1+deb12u1", "1.1.15+ds1-2"]) {
    assert.match(
      open(runc) ?? "",
      /CVE-2025-31133.*has no fix: run only images that you trust/,
      runc,
    );
    assert.equal(knownEscape({ engine: "26.1.5", runc }), undefined, runc);
  }
  for (const runc of ["1.2.5", "1.3.3", "1.3.3+ds1-2"]) assert.equal(open(runc), undefined, runc);
});

describe("frames", () => {
  const frame = (stream: number, text: string): Buffer => {
    const header = Buffer.from([stream, 0, 0, 0, 0, 0, 0, 0]);
    header.writeUInt32BE(text.length, 4);
    return Buffer.concat([header, Buffer.from(text)]);
  };
  const read = async (chunks: readonly Buffer[]): Promise<readonly Frame[]> => {
    const all: Frame[] = [];
    const source = (async function* () {
      yield* chunks;
    })();
    for await (const frames of framesOf(source)) all.push(...frames);
    return all;
  };

  test("are parsed wherever the stream is split", async () => {
    const bytes = Buffer.concat([frame(1, "one"), frame(2, ""), frame(2, "two")]);
    const expected = ["stdout one", "stderr ", "stderr two"];
    for (let cut = 1; cut < bytes.length; cut++) {
      const frames = await read([bytes.subarray(0, cut), bytes.subarray(cut)]);
      assert.deepEqual(
        frames.map(({ stream, data }) => `${stream} ${data}`),
        expected,
      );
    }
  });

  test("include the Engine's own messages", async () => {
    const frames = await read([
      frame(0, "in"),
      frame(3, "Error grabbing logs: EOF"),
      frame(1, "x"),
    ]);
    const expected = ["stdout in", "engine Error grabbing logs: EOF", "stdout x"];
    assert.deepEqual(
      frames.map(({ stream, data }) => `${stream} ${data}`),
      expected,
    );
  });

  test("are kept when invalid bytes follow", async () => {
    const bytes = Buffer.concat([frame(1, "one"), Buffer.from("HTTP/1.1 200 OK")]);
    const seen: string[] = [];
    const source = (async function* () {
      yield bytes;
    })();
    await assert.rejects(async () => {
      for await (const frames of framesOf(source))
        seen.push(...frames.map(({ data }) => `${data}`));
    }, /stdout and stderr are not multiplexed/);
    assert.deepEqual(seen, ["one"]);
  });

  test("invalid bytes and a truncated frame are reported", async () => {
    await assert.rejects(
      read([Buffer.from("HTTP/1.1 200 OK")]),
      /stdout and stderr are not multiplexed/,
    );
    await assert.rejects(read([frame(1, "one").subarray(0, 9)]), /was truncated/);
  });

  test("an entry begins with its time", () => {
    const time = "2026-11-21T17:40:20.947366936Z";
    const entry = entryOf({ stream: "stdout", data: Buffer.from(`${time} a b\n`) });
    assert.deepEqual(entry, { stream: "stdout", time, data: Buffer.from("a b\n") });
    assert.equal(entryOf({ stream: "stdout", data: Buffer.from("no time\n") }), undefined);
  });
});

describe("registry credentials", () => {
  const authOf = async (
    registry: string,
    config: string | undefined,
  ): Promise<Record<string, string> | string | undefined> => {
    const found = await credentialsFor(registry, { config, sandboxDirectory: folder });
    if (!found.ok) return describeLaunchError(found.error);
    if (found.value === undefined) return undefined;
    assert.equal(found.value.length % 4, 0, "Docker wants the padding");
    // Written by `credentialsFor`.
    return JSON.parse(Buffer.from(found.value, "base64url").toString()) as Record<string, string>;
  };
  const auth = Buffer.from("me:se:cret").toString("base64");
  const mine = { username: "me", password: "se:cret" };

  test("the hub has many names, a registry its own", async () => {
    const config = JSON.stringify({
      auths: { "https://index.docker.io/v1/": { auth }, "r.example.com": { identitytoken: "t" } },
    });
    const hub = { ...mine, serveraddress: "https://index.docker.io/v1/" };
    assert.deepEqual(await authOf("docker.io", config), hub);
    const token = { identitytoken: "t", serveraddress: "r.example.com" };
    assert.deepEqual(await authOf("r.example.com", config), token);
    assert.equal(await authOf("other.example.com", config), undefined);
  });

  test("a named file must exist and be JSON; its content is never reported", async () => {
    const path = join(folder, "config.json");
    assert.match(
      String(await authOf("docker.io", path)),
      /credentials in .*config\.json .*: ENOENT$/,
    );
    writeFileSync(path, '{"auths": secret');
    const told = String(await authOf("docker.io", path));
    assert.match(told, /is not valid JSON$/);
    assert.ok(!told.includes("secret"));
  });

  test("the default is Docker's own file, if it exists", async () => {
    vi.stubEnv("DOCKER_CONFIG", folder);
    assert.equal(await authOf("docker.io", undefined), undefined);
    writeFileSync(
      join(folder, "config.json"),
      JSON.stringify({ auths: { "docker.io": { auth } } }),
    );
    assert.deepEqual(await authOf("docker.io", undefined), { ...mine, serveraddress: "docker.io" });
  });

  test("a helper is asked for its registry, and its refusal is reported", async () => {
    const helper = (name: string, script: string): void => {
      const path = join(folder, `docker-credential-${name}`);
      writeFileSync(path, `#!/bin/sh\n${script}\n`);
      chmodSync(path, 0o755);
    };
    vi.stubEnv("PATH", `${folder}:${process.env.PATH}`);
    helper("good", `read s; echo "{\\"Username\\":\\"me\\",\\"Secret\\":\\"$s\\"}"`);
    helper("none", "echo credentials not found in native keychain; exit 1");
    helper("empty", `echo '{"Username":"","Secret":""}'`);
    helper("bad", "echo locked; exit 1");
    const from = (credsStore: string) => JSON.stringify({ credsStore });
    const told = { username: "me", password: "r.example.com", serveraddress: "r.example.com" };
    assert.deepEqual(await authOf("r.example.com", from("good")), told);
    assert.equal(await authOf("r.example.com", from("none")), undefined);
    assert.equal(await authOf("r.example.com", from("empty")), undefined);
    assert.match(
      String(await authOf("r.example.com", from("bad"))),
      /docker-credential-bad: locked/,
    );
    assert.match(
      String(await authOf("r.example.com", from("absent"))),
      /was not found on the agent's PATH/,
    );
    assert.match(
      String(await authOf("r.example.com", from("../x"))),
      /'..\/x' is not a valid credential helper name/,
    );
    const one = JSON.stringify({ credHelpers: { "r.example.com": "good" }, credsStore: "bad" });
    assert.deepEqual(await authOf("r.example.com", one), told);
  });

  test("a task's credentials may not be a link or run a program", async () => {
    writeFileSync(join(folder, "outside"), JSON.stringify({ auths: { "docker.io": { auth } } }));
    symlinkSync(join(folder, "outside"), join(folder, ".dockercfg"));
    assert.match(String(await authOf("docker.io", "{}")), /\.dockercfg cannot be used: ELOOP$/);
    rmSync(join(folder, ".dockercfg"));
    mkdirSync(join(folder, ".docker"));
    const helpers = JSON.stringify({ credsStore: "anything" });
    writeFileSync(join(folder, ".docker/config.json"), helpers);
    assert.equal(await authOf("docker.io", "{}"), undefined);
  });
});

describe("the check", () => {
  let server: Server | undefined;
  afterEach(() => {
    server?.close();
  });
  const answering = async (version: unknown, status = 200): Promise<string> => {
    const socketPath = join(folder, "sock");
    server = createServer((_request, response) => {
      response.writeHead(status, { "content-type": "application/json" });
      response.end(JSON.stringify(version));
    });
    await new Promise<void>((resolve) => server?.listen(socketPath, resolve));
    return socketPath;
  };
  const version = { ApiVersion: "1.41", MinAPIVersion: "1.12", Version: "20.10.24" };
  const why = async (socketPath: string, over = {}): Promise<string | undefined> => {
    const checked = await checkDocker({ ...DOCKER_DEFAULTS, socketPath, ...over });
    return checked.ok ? undefined : checked.error.why;
  };

  test("a missing daemon is reported with its expected location", async () => {
    const socketPath = join(folder, "absent");
    assert.match(
      (await why(socketPath)) ?? "",
      /absent is not responding \(ENOENT\); start Docker, or set/,
    );
  });

  test("a version with a known escape is used only when the operator says so", async () => {
    const Components = [
      { Name: "runc", Version: "1.0.0", Details: { GitCommit: "v1.0.0-0-g84113ee" } },
    ];
    const socketPath = await answering({ ...version, Components });
    assert.match(
      (await why(socketPath)) ?? "",
      /^runc 1\.0\.0-0-g84113ee has a container escape .*--docker-allow-vulnerable$/,
    );
    assert.equal(await why(socketPath, { allowVulnerable: true }), undefined);
  });

  test("a version without a distribution fix is used, and logged", async () => {
    const Details = { GitCommit: "1.1.5+ds1-1+deb12u1" };
    const socketPath = await answering({ ...version, Components: [{ Name: "runc", Details }] });
    const lines: string[] = [];
    const checked = await checkDocker({ ...DOCKER_DEFAULTS, socketPath }, (line) =>
      lines.push(line),
    );
    assert.ok(checked.ok);
    assert.match(
      lines.join(),
      /^runc 1\.1\.5\+ds1-1\+deb12u1 has a container escape vulnerability .* no fix/,
    );
  });

  test("deviations from a request are logged once", async () => {
    const Warnings = ["Your kernel does not support swap limit. Limitation discarded."];
    const socketPath = await answering({ ...version, Id: "d", Warnings });
    const lines: string[] = [];
    const calls = new EngineCalls(new Engine(socketPath), (line) => lines.push(line));
    const id = newContainerId();
    for (let times = 0; times < 2; times++) {
      assert.deepEqual(await calls.create(id, {}, undefined), { ok: true, value: "d" });
    }
    await calls.update("d", { cpusRequest: 1_000 });
    assert.deepEqual(lines, [`Docker warning: ${Warnings[0]}`]);
  });

  test("Podman is refused by its name, not as an old Docker", async () => {
    const Components = [
      { Name: "Podman Engine", Version: "5.4.0", Details: { APIVersion: "5.4.0" } },
      { Name: "Conmon", Version: "conmon version 2.1.12", Details: {} },
    ];
    const socketPath = await answering({ ...version, Version: "5.4.0", Components });
    for (const over of [{}, { allowVulnerable: true }]) {
      const said = (await why(socketPath, over)) ?? "";
      assert.match(
        said,
        /sock is Podman 5\.4\.0, .*--docker-socket .*, or .* container type MESOS$/,
      );
    }
  });

  test("a daemon that is too new or too old is reported with both sides' versions", async () => {
    const socketPath = await answering({ ...version, ApiVersion: "1.99", MinAPIVersion: "1.90" });
    assert.match(
      (await why(socketPath)) ?? "",
      /supports API versions 1\.90 to 1\.99, but this agent requires 1\.24 to/,
    );
  });

  test("a server that is not a daemon is recognized by its response", async () => {
    const socketPath = await answering({ message: "go away" }, 403);
    assert.match((await why(socketPath)) ?? "", /failed to report its version: go away/);
  });
});
