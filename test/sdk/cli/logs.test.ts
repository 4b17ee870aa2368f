/** `rimrock logs`, on a master with tasks and an agent with files. */
import { expect, test } from "vitest";
import { Operator } from "../../../worker/sdk/operator.ts";
import { findTail, lastLines, readLog } from "../../../worker/sdk/task-io/read-log.ts";
import { readPieces } from "../../../worker/sdk/task-io/read-pieces.ts";
import { readMarks } from "../../../worker/sdk/task-io/rotated-log.ts";
import { FakeFiles } from "../fake-files.ts";
import { MASTER_URL } from "../scripted-master.ts";

function file(content: string) {
  const files = new FakeFiles();
  files.write("/f", content);
  const operator = new Operator({ master: MASTER_URL, transport: files.transport });
  return async (lines: number): Promise<string> => {
    const { offset } = await findTail(operator, { agentId: "A1", path: "/f" }, lines);
    return content.slice(offset);
  };
}

test.each([
  ["a\nb\nc\n", 0, ""],
  ["a\nb\nc\n", 1, "c\n"],
  ["a\nb\nc\n", 2, "b\nc\n"],
  ["a\nb\nc\n", 3, "a\nb\nc\n"],
  ["a\nb\nc\n", 9, "a\nb\nc\n"],
  ["a\nb\nc", 1, "c"],
  ["a\n\n\n", 2, "\n\n"],
  ["", 3, ""],
  ["one", 3, "one"],
])("the end of %j by %i lines is %j", async (content, lines, expected) => {
  expect(await file(content)(lines)).toBe(expected);
  expect(String(lastLines(Buffer.from(content), lines))).toBe(expected);
});

test("the last lines are found however far back they begin", async () => {
  const long = "x".repeat(150_000);
  expect(await file(`first\n${long}\nlast\n`)(2)).toBe(`${long}\nlast\n`);
  const lines = Array.from({ length: 40_000 }, (_, at) => `line ${at}\n`);
  expect(await file(lines.join(""))(20_000)).toBe(lines.slice(20_000).join(""));
});

test("of a file that grows meanwhile no more is shown than the lines that were its last", async () => {
  const files = new FakeFiles();
  files.write("/f", "1\n2\n3\n4\n");
  const operator = new Operator({ master: MASTER_URL, transport: files.transport });
  const place = { agentId: "A1", path: "/f" };
  const { offset, size } = await findTail(operator, place, 3);
  files.write("/f", "5\n");
  let shown = "";
  for await (const { data } of readPieces(operator, place, { from: offset, to: size })) {
    shown += new TextDecoder().decode(data);
  }
  expect(shown).toBe("2\n3\n4\n");
});

test.each([
  { agent: "that sends streams", sendsStreams: true, breaksAfter: undefined },
  { agent: "that sends streams, one of which breaks off", sendsStreams: true, breaksAfter: 25_000 },
  { agent: "that sends messages only", sendsStreams: false, breaksAfter: undefined },
])("a large file is read whole from an agent $agent", async ({ sendsStreams, breaksAfter }) => {
  const files = new FakeFiles();
  const content = Array.from({ length: 100_000 }, (_, at) => `line ${at}\n`).join("");
  files.write("/f", content);
  Object.assign(files, { sendsStreams, breaksAfter });
  const operator = new Operator({ master: MASTER_URL, transport: files.transport });
  for (const [from, to] of [[0], [100, 900_000], [5, 6]] as const) {
    let read = "";
    const range = { from, ...(to !== undefined && { to }) };
    for await (const { data } of readPieces(operator, { agentId: "A1", path: "/f" }, range)) {
      read += new TextDecoder().decode(data);
    }
    expect(read === content.slice(from, to), `${from} to ${to}`).toBe(true);
  }
});

/** A log of two rotated files and a newest one. Rotations split lines. */
function rotatedLog(newest = "e\n5\n") {
  const files = new FakeFiles();
  for (const text of ["one\ntw", "o\nthre"]) {
    files.write("/s/f", text);
    files.rotate("/s/f", 5);
  }
  files.write("/s/f", newest);
  const operator = new Operator({ master: MASTER_URL, transport: files.transport });
  const place = { agentId: "A1", path: "/s/f" };
  const print = async (view, onWrite = (_shown) => {}) => {
    let shown = "";
    const write = (bytes) => {
      shown += new TextDecoder().decode(bytes);
      onWrite(shown);
    };
    const watch = { ended: Promise.resolve(), signal: new AbortController().signal };
    const onGap = () => write(Buffer.from("[gap]"));
    for await (const { data } of readLog(operator, place, { ...watch, onGap, ...view }))
      if (data.length > 0) write(data);
    return shown;
  };
  return { files, print, marks: () => readMarks(operator, place) };
}

test.each([false, true])("rotated files are part of a log (follow: %s)", async (follow) => {
  const { print } = rotatedLog();
  expect(await print({ follow })).toBe("one\ntwo\nthree\n5\n");
  expect(await print({ follow, tail: 3 })).toBe("two\nthree\n5\n");
  expect(await print({ follow, tail: 2 })).toBe("three\n5\n");
  expect(await print({ follow, tail: 1 })).toBe("5\n");
  expect(await print({ follow, tail: 0 })).toBe("");
  expect(await rotatedLog("").print({ follow, tail: 1 })).toBe("thre");
});

test.each([false, true])("a rotation while printing loses nothing (follow: %s)", async (follow) => {
  const { files, print } = rotatedLog();
  const shown = await print({ follow }, (text) => {
    if (text === "one\ntw") files.rotate("/s/f", 5);
  });
  expect(shown).toBe("one\ntwo\nthree\n5\n");
});

test("a rotated file that is removed before it is printed is reported", async () => {
  const { files, print } = rotatedLog();
  const shown = await print({ follow: false }, (text) => {
    if (text === "one\ntw") files.rotate("/s/f", 1);
  });
  expect(shown).toBe("one\ntw[gap]e\n5\n");
});

test("--since reaches into rotated files", async () => {
  const { files, print, marks } = rotatedLog();
  for (const [at, suffix] of [".2", ".1", ""].entries())
    files.touch(`/s/f${suffix}`, 1_000 * (at + 1));
  const times = { marks: await marks(), sinceMs: 1_500 };
  expect(await print({ follow: false, ...times })).toBe("three\n5\n");
});
