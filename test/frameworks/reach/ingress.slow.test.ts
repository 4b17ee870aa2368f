import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterEach, expect, test } from "vitest";
import {
  endEverything,
  newFolder,
  rimrock,
  startCluster,
  succeed,
  textOf,
} from "../../e2e/harness.ts";
import { unusedPort } from "../../support/unused-port.ts";
import { ask } from "./clients.ts";
import { tunnelToken } from "./tunnel-token.ts";

afterEach(endEverything);

/** Stands in for cloudflared. It connects to nothing, and shows what it was started with. */
const STAND_IN = `#!${process.execPath}
const args = process.argv.slice(2);
const [host, port] = args[args.indexOf("--metrics") + 1].split(":");
require("http").createServer(({ url }, response) => {
  if (url !== "/ready" && url !== "/started") response.statusCode = 404;
  response.end(url === "/started" ? [...args, process.env.TUNNEL_TOKEN].join(" ") : "");
}).listen(port, host);`;

test("the tunnel's program gets each token, passes its check, and stops with disable", async () => {
  const cluster = await startCluster();
  const [folder, port] = [newFolder(), await unusedPort()];
  const [program, file] = [join(folder, "cloudflared"), join(folder, "token")];
  writeFileSync(program, STAND_IN, { mode: 0o755 });
  const run = async (...args: string[]) =>
    textOf(await succeed(rimrock([...args, "--master", cluster.url])));
  const flags = ["--program", program, "--metrics-port", String(port)];
  for (const token of [tunnelToken("one"), tunnelToken("two")]) {
    writeFileSync(file, `${token}\n`);
    const text = await run("ingress", "enable", "--from-file", file, "--wait", ...flags.splice(0));
    expect(text).toContain("succeeded");
    expect(text).not.toContain(token);
    expect(await ask(port, { path: "/started" })).toBe(
      `200 tunnel --no-autoupdate --metrics 127.0.0.1:${port} run ${token}`,
    );
  }
  expect(await run("ingress", "status")).toContain("ingress is connected");
  const web = join(folder, "web.json");
  writeFileSync(
    web,
    JSON.stringify({ name: "web", command: "true", ports: ["http"], instances: 0 }),
  );
  expect(await run("service", "deploy", web, "--host", "a.example")).toMatch(
    /URL: http:\/\/web\.localhost:\d+\n +URL: https:\/\/a\.example/,
  );
  await run("ingress", "disable");
  await expect.poll(() => ask(port)).toMatch(/ECONNREFUSED/);
});
