/** Test files share a process, so each leaves variables, spies and timers as it found them. */
import { afterAll, vi } from "vitest";
import { endFile } from "./current-file.ts";

const before = { ...process.env };

afterAll(() => {
  endFile();
  vi.restoreAllMocks();
  vi.useRealTimers();
  for (const name of Object.keys(process.env)) if (!(name in before)) delete process.env[name];
  Object.assign(process.env, before);
});
