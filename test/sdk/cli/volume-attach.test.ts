/** Volumes are attached together, so one that nobody has uploaded to must not go unnoticed. */
import { expect, test } from "vitest";
import { FakeCli } from "./fake-cli.ts";

const volumeOf = (path: string, instance_id = "new") => ({
  id: `${instance_id}#${path}`,
  name: `${instance_id}/${path}`,
  service: "/db",
  instance_id,
  path,
  size_mb: 10,
  state: "detached",
});

async function attach(used: Readonly<Record<string, number>>, answer?: string) {
  const cli = new FakeCli();
  const volumes = Object.keys(used).map((path) => volumeOf(path));
  let isAttached = false;
  cli.master.other = async ({ url }) => {
    const { pathname, searchParams } = new URL(url);
    const path = searchParams.get("id")?.split("#")[1] ?? "";
    if (pathname === "/volumes/usage") return Response.json({ used_mb: used[path] ?? 0 });
    if (pathname === "/volumes/volume") return Response.json(volumes[0]);
    if (pathname === "/volumes")
      return Response.json({ volumes: [...volumes, volumeOf("other", "old")] });
    isAttached = pathname === "/volumes/attach";
    return Response.json({ volumes });
  };
  cli.keyboard.isTerminal = answer !== undefined;
  cli.keyboard.resize(24, 80);
  if (answer) cli.keyboard.type(answer);
  await cli.run("volume", "attach", "new/data");
  return { isAttached, isWarned: cli.err.includes("new/dump appears to be empty") };
}

test.each([
  [{ data: 5, dump: 1 / 256 }, undefined, { isAttached: true, isWarned: true }],
  [{ data: 5, dump: 0 }, "n\n", { isAttached: false, isWarned: true }],
  [{ data: 5, dump: 0 }, "y\n", { isAttached: true, isWarned: true }],
  [{ data: 5, dump: 1 }, undefined, { isAttached: true, isWarned: false }],
  [{ data: 0, dump: 0 }, undefined, { isAttached: true, isWarned: false }],
])("attaching volumes that use %j MiB, with the answer %j", async (used, answer, expected) => {
  expect(await attach(used, answer)).toEqual(expected);
});
