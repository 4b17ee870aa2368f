/** Which ports `service proxy` opens on its machine. */
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { app, openShell } from "./shell.ts";

const served = (id: string, port: number) =>
  app(id, { portDefinitions: [{ name: "http" }], labels: { HAPROXY_0_PORT: String(port) } });

test("the proxy warns of each port that it exposes without being asked to", async () => {
  const { deploy, run } = await openShell();
  await deploy(served("db", 15_432));
  expect((await run("proxy --haproxy")).err).toMatch(/\/db.* 15432 on all .*--bind/);
  for (const choice of ["--bind 0.0.0.0", "--group a", "/db"])
    expect((await run(`proxy --haproxy ${choice}`)).err, choice).toBe("");
});

test.each(["haproxy", "nginx", "caddy"])(
  "%s gets no port that another program has, but keeps its own",
  async (program) => {
    const { deploy, run } = await openShell();
    const folder = mkdtempSync(join(tmpdir(), "proxy-"));
    const server = createServer().listen(0, "127.0.0.1");
    onTestFinished(() => {
      server.close();
      rmSync(folder, { recursive: true });
    });
    await once(server, "listening");
    const [{ port }, file] = [server.address(), join(folder, "file")];
    await deploy(served("web", port));
    const write = async (more = "") => {
      const line = `proxy --${program} --bind 127.0.0.1 --file ${file} --reload true${more}`;
      return [(await run(line)).err, readFileSync(file, "utf8").includes(`:${port}`)];
    };
    const warning = `omits the proxy port ${port}, because another program`;
    expect(await write()).toEqual([expect.stringContaining(warning), false]);
    expect(await write(" --ports 1025-65535")).toEqual(["", true]);
    // The listener now stands for the proxy itself.
    expect(await write()).toEqual(["", true]);
  },
);
