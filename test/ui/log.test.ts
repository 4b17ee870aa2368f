/** The times of a merged log's lines, from an agent with one sandbox. */
import { expect, onTestFinished, test, vi } from "vitest";

test("lines that were written while the page was hidden keep their own times", async () => {
  const files = { "/s/stdout": "evening\n", "/s/.stdout.times": "" };
  let writtenMs = 1_000;
  const listing = () => ({
    file_infos: Object.entries(files).map(([path, { length: size }]) => ({
      path,
      size,
      mtime: { nanoseconds: writtenMs * 1e6 },
    })),
  });
  vi.stubGlobal("location", new URL("http://127.0.0.1/ui/"));
  vi.stubGlobal("document", { hidden: false });
  vi.stubGlobal("fetch", async () => Response.json({ type: "LIST_FILES", list_files: listing() }));
  vi.useFakeTimers({ toFake: ["Date"], now: 2_000 });
  const { operator } = await import("../../worker/ui/client/operator.ts");
  const { Log } = await import("../../worker/ui/parts/log/log.ts");
  const readFile = vi
    .spyOn(operator, "readFile")
    .mockImplementation(async (_, { path, offset }) => ({
      data: new TextEncoder().encode(files[path].slice(offset)),
      size: files[path].length,
    }));
  const leave = new AbortController();
  onTestFinished(() => {
    leave.abort();
    readFile.mockRestore();
    vi.useRealTimers().unstubAllGlobals();
  });
  const find = async () => ({ source: "AGENT", agentId: "a", path: "/s/stdout", size: 8 });
  const log = new Log([{ name: "stdout", find }], { isDated: true });
  void log.follow(leave.signal);
  const dated = () => log.chunks.map(({ lines, timeMs }) => `${lines} ${timeMs}`);
  await expect.poll(dated).toEqual(["evening 1000"]);

  Object.assign(files, { "/s/stdout": "evening\nnight\ndawn\n", "/s/.stdout.times": "14 50000\n" });
  writtenMs = 90_000;
  vi.setSystemTime(100_000);
  await expect.poll(dated).toEqual(["evening 1000", "night 50000", "dawn 90000"]);
});
