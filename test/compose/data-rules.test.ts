/** The guards that keep a Compose project from losing data. */
import { expect, test, vi } from "vitest";
import { open } from "./recorded.ts";

const web = (keys, rest = "") => `services:\n  web: {image: web, ${keys}}\n${rest}`;
const ON_FOLDER = web("volumes: [./data:/data]");

test("a folder is not deployed if a program writes to it while the command runs", async () => {
  const { apply, write, cluster, running } = await open(ON_FOLDER, { "data/rows": "1" });
  const { edge } = cluster.site;
  const send = edge.fetch.bind(edge);
  // The files have been packed when the command asks for the plan.
  const spy = vi.spyOn(edge, "fetch").mockImplementation((request) => {
    if (request.url.includes("plan")) write("data/rows", "22");
    return send(request);
  });
  expect((await apply()).err).toContain("data/rows changed while it was read");
  expect(running()).toEqual([]);
  spy.mockRestore();
  expect((await apply()).code).toBe(0);
  expect(running()).toHaveLength(1);
});
