/** `org.apache.mesos.Log`, through Notes.java. Each run of it is a new process. */
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, test } from "vitest";
import { newFolder, says, startProcess, succeed, textOf } from "../../e2e/harness.ts";
import { java } from "./programs.ts";

export function testLog(classPath: () => string): void {
  const start = (folder: string, ...commands: string[]) =>
    java(classPath(), ["Notes", folder, ...commands]);
  const run = async (folder: string, ...commands: string[]) =>
    (await succeed(start(folder, ...commands))).out;
  const failureOf = async (...args: string[]) => {
    const started = java(classPath(), args);
    expect(await started.ended).toBe(1);
    return textOf(started);
  };
  /** A log with the entries "first" and "second", and its bytes before the second one. */
  const written = async () => {
    const folder = newFolder();
    const file = join(folder, "entries");
    await run(folder, "append first");
    const before = readFileSync(file);
    await run(folder, "append second");
    return { folder, file, before, after: readFileSync(file) };
  };

  describe("its log", () => {
    test("keeps entries, even empty ones, and truncations across restarts", async () => {
      const folder = join(newFolder(), "new/log");
      expect(await run(folder, "all", "append a", "append ", "append c")).toEqual([
        ...["", "Position 1", "Position 2", "Position 3"],
      ]);
      expect(await run(folder, "all", "interrupt", "truncate 2", "append d", "all")).toEqual([
        ...["1=a;2=;3=c;", "interrupted", "Position 4", "Position 5", "2=;3=c;5=d;"],
      ]);
      expect(await run(folder, "truncate 1", "read 3 3", "read 4 4", "all", "truncate 7")).toEqual([
        ...["Position 6", "3=c;", "", "2=;3=c;5=d;", "Position 7"],
      ]);
      expect(await run(folder, "all", "append e")).toEqual(["", "Position 8"]);
    });

    test("rejects positions outside the log", async () => {
      const commands = ["truncate 2", "read 3 2", "read 1 2", "read 2 4", "truncate 5", "all"];
      expect(await run((await written()).folder, ...commands)).toEqual([
        "Position 3",
        "OperationFailedException: Bad read range (to < from)",
        "OperationFailedException: Bad read range (truncated position)",
        "OperationFailedException: Bad read range (past end of log)",
        "WriterFailedException: Bad truncate position (past end of log)",
        "2=second;",
      ]);
    });

    test("removes a torn last entry and a draft, but keeps a complete entry", async () => {
      const { folder, file, before, after } = await written();
      const record = after.subarray(before.length);
      const zeros = Buffer.alloc(record.length);
      const torn = [record.subarray(0, 3), record.subarray(0, -1), zeros];
      for (const tail of [...torn, Buffer.from(record).fill(0, 10)]) {
        writeFileSync(file, Buffer.concat([before, tail]));
        writeFileSync(join(folder, "entries.new"), "half a truncation");
        expect(await run(folder, "append x", "all")).toEqual(["Position 2", "1=first;2=x;"]);
      }
      expect(readdirSync(folder).sort()).toEqual(["entries", "lock"]);
      writeFileSync(file, Buffer.concat([before, record]));
      expect(await run(folder, "all")).toEqual(["1=first;2=second;"]);
    });

    test("reports damage, also to the last entry, and leaves the file as it is", async () => {
      const { folder, file, before, after } = await written();
      const flipped = (at: number) => Buffer.from(after).fill(after[at] ^ 1, at, at + 1);
      for (const [bytes, place] of [
        [flipped(20), "its header"],
        [Buffer.alloc(0), "its header"],
        [flipped(after.indexOf("first")), "position 1"],
        [flipped(before.length), "position 2"],
        [flipped(after.length - 1), "position 2"],
        [after.subarray(0, before.length), "position 2"],
      ] as const) {
        writeFileSync(file, bytes);
        expect(await failureOf("Notes", folder)).toContain(`is damaged at ${place};`);
        expect(readFileSync(file)).toEqual(bytes);
      }
    });

    test("fails all writes after one has failed, and recovers in a new process", async () => {
      const { folder } = await written();
      const line = ["java", "-XX:-UsePerfData", "-cp", classPath(), "Notes", folder];
      const commands = [`append ${"x".repeat(5_000)}`, "append small", "all"];
      const limited = startProcess("prlimit", ["--fsize=1000", ...line, ...commands]);
      expect((await succeed(limited)).out).toEqual([
        expect.stringMatching(/^WriterFailedException: .*too large/),
        expect.stringMatching(/^WriterFailedException: .*restart this process/),
        "1=first;2=second;",
      ]);
      expect(await run(folder, "append c", "all")).toEqual(["Position 3", "1=first;2=second;3=c;"]);
    });

    test("lets only the newest writer write", async () => {
      const lost = "WriterFailedException: Exclusive write promise lost";
      const commands = ["append a", "displace b", "append c", "truncate 2", "all"];
      expect((await run(newFolder(), ...commands)).slice(2)).toEqual([lost, lost, "1=a;2=b;"]);
    });

    test("rejects a second process until the first has ended", async () => {
      const folder = newFolder();
      const first = start(folder, "append a", "truncate 1", "displace b", "sleep");
      await says(first, /Position 3/);
      expect(await failureOf("Notes", folder, "append c")).toContain("another process is using it");
      first.child.kill("SIGKILL");
      await first.ended;
      expect(await run(folder, "all")).toEqual(["1=a;3=b;"]);
    });

    test("keeps every confirmed entry when it is killed between appends and truncations", async () => {
      const folder = newFolder();
      for (let round = 0; round < 5; round++) {
        const writer = start(folder, "churn");
        await says(writer, /(Position \d+\n){20}/);
        writer.child.kill("SIGKILL");
        await writer.ended;
        const [kept] = await run(folder, "all");
        expect(kept).toMatch(/^((\d+)=\2;)+$/);
        for (const line of writer.out.slice(-2)) expect(kept).toContain(`=${line.split(" ")[1]};`);
      }
    });

    test("rejects a larger quorum, and a log of libmesos", async () => {
      const folder = newFolder();
      expect(await failureOf("-Dquorum=2", "Notes", folder)).toMatch(/one replica.*a quorum of 2/);
      writeFileSync(join(folder, "CURRENT"), "MANIFEST-000002\n");
      expect(await failureOf("Notes", folder)).toContain("a LevelDB log of libmesos");
      expect(readdirSync(folder)).toEqual(["CURRENT"]);
    });
  });
}
