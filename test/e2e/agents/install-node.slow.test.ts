/** The installer on a machine without a suitable Node.js. A mount namespace hides the system's. */
import { once } from "node:events";
import * as fs from "node:fs";
import { createServer, type IncomingMessage } from "node:http";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, beforeEach, describe, expect, test } from "vitest";
import { captureProgram } from "../../../agent/system/programs.ts";
import { digestOf } from "../../../agent/upgrade/installation.ts";
import { installScript } from "../../../worker/http/install-script.ts";
import { MIRRORED_PATH, packNode, pinned } from "../../support/node-mirror.ts";
import { requirement } from "../../support/require.ts";

const mounts = requirement("cgroups");
const AGENT = "// passes its check\n";
const TOOLS =
  "awk cat chmod cp curl cut dirname grep gzip head id mkdir mktemp mv printenv python3 rm rmdir sed sha256sum sync tar uname wget";
const HIDE = `mount --bind "$1" real
for node in /usr/bin/node /usr/local/bin/node; do [ ! -e $node ] || mount --bind /dev/null $node; done
shift; PATH=$PWD/bin exec /bin/sh -s -- "$@"`;

describe.skipIf(mounts.missing)(mounts.title("the installer"), () => {
  let folder: string;
  let url: string;
  let official: string;
  let checksum: string;
  let mirrored: IncomingMessage[];
  const at = (path: string): string => join(folder, path);
  const program = (path: string, line: string): void =>
    fs.writeFileSync(at(path), `#!/bin/sh\n${line}\n`, { mode: 0o755 });
  const command = (): string => fs.readFileSync(at("root/usr/local/bin/rimrock-agent"), "utf8");
  const server = createServer((request, response) => {
    if (request.url?.startsWith("/agent/")) return void response.end(AGENT);
    if (!request.url?.startsWith("/dist/")) return void response.writeHead(404).end();
    mirrored.push(request);
    response.end(fs.readFileSync(at("node.tar.gz")));
  });

  beforeAll(async () => {
    folder = fs.mkdtempSync(join(tmpdir(), "rimrock-install-"));
    fs.writeFileSync(at("real"), "");
    fs.writeFileSync(at("headers"), "X-Access: secret\n");
    program("node", `exec ${at("real")} "$@"`);
    checksum = packNode(folder, at("node"));
    await once(server.listen(0, "127.0.0.1"), "listening");
    url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
    official = installScript({ controlPlane: url, digest: digestOf(AGENT) });
  });
  beforeEach(() => {
    mirrored = [];
    for (const name of ["root", "bin"]) fs.rmSync(at(name), { recursive: true, force: true });
    fs.mkdirSync(at("bin"));
    for (const tool of TOOLS.split(" ")) fs.symlinkSync(`/usr/bin/${tool}`, at(`bin/${tool}`));
  });
  afterAll(() => {
    server.close();
    fs.rmSync(folder, { recursive: true });
  });

  function install(options: readonly string[] = [], input = pinned(official, checksum)) {
    const all = ["--root", at("root"), "--node-mirror", `${url}/dist/`, ...options];
    const argv = ["--mount", "sh", "-ec", HIDE, "sh", process.execPath, ...all];
    return captureProgram("unshare", argv, { cwd: folder, input });
  }

  test.each([
    ["no Node", () => {}],
    ["Node 18", () => program("bin/node", "echo v18.19.0")],
    ["Node 20.9", () => program("bin/node", "echo v20.9.0")],
    ["no curl", () => fs.rmSync(at("bin/curl"))],
    ["no tar", () => fs.rmSync(at("bin/tar"))],
  ])("downloads a private Node on a machine with %s", async (_, prepare) => {
    prepare();
    expect(await install(["--header", "@headers"])).toMatchObject({ code: 0 });
    expect(mirrored.map((it) => [it.url, it.headers["x-access"]])).toEqual([
      [`/dist${MIRRORED_PATH}`, undefined],
    ]);
    expect(fs.readdirSync(at("root/opt/rimrock"))).toEqual(["node", "rimrock-agent.mjs"]);
    expect(command()).toContain("exec '/opt/rimrock/node' ");
  });

  test("keeps its copy until another version is pinned, and uninstalls it", async () => {
    await install();
    expect(await install()).toMatchObject({ code: 0 });
    expect(mirrored).toHaveLength(1);
    program("root/opt/rimrock/node", "echo v22.0.0");
    expect(await install()).toMatchObject({ code: 0 });
    expect(mirrored).toHaveLength(2);
    await install(["--uninstall"]);
    expect(fs.existsSync(at("root/opt/rimrock"))).toBe(false);
  });

  test("uses the Node that --node names, also the next time", async () => {
    for (const options of [["--node", at("real")], []]) {
      expect(await install(options)).toMatchObject({ code: 0 });
      expect(command()).toContain(`exec '${at("real")}' `);
    }
    expect(mirrored).toEqual([]);
  });

  test.each([
    [() => install([], official), 1, "but the official build has"],
    [() => install(["--node-mirror", `${url}/none`]), 1, "name a mirror with --node-mirror"],
    [() => install(["--node-mirror", "example"]), 1, "--node-mirror needs a URL"],
    [() => install(["--node", "/bin/true"]), 1, "is not Node.js 20.19 or newer"],
    [() => install(["--node", ""]), 1, "needs an absolute path"],
    [() => install(["--dry-run"]), 0, "would install Node.js as"],
  ])("installs nothing, and says: $2", async (run, status, message) => {
    const { code, stdout, stderr } = await run();
    expect(stdout + stderr).toContain(message);
    expect([code, fs.existsSync(at("root"))]).toEqual([status, false]);
  });
});
