import { expect, test, vi } from "vitest";
import { stderrLog } from "../../../agent/host/log.ts";

test("a message stays on one line, whatever external text it contains", () => {
  const write = vi.spyOn(process.stderr, "write").mockReturnValue(true);
  try {
    for (const json of [false, true]) {
      stderrLog({ json })(
        "this agent was rejected with HTTP 502: <html>\r\n  <h1>Bad\n\nGateway</h1>\n",
      );
    }
    const lines = write.mock.calls.map(([line]) => String(line));
    expect(lines[0]).toMatch(
      /Z this agent was rejected with HTTP 502: <html> <h1>Bad Gateway<\/h1>\n$/,
    );
    expect(JSON.parse(lines[1] ?? "").message).toMatch(/502: <html> <h1>Bad Gateway<\/h1>$/);
  } finally {
    write.mockRestore();
  }
});
