import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { expect, test } from "vitest";
import { ResponseReader } from "../../../agent/router/response-reader.ts";

const OK = "HTTP/1.1 200 OK\r\n";
const CHUNKED = `${OK}Transfer-Encoding: chunked\r\n\r\n`;
const sized = (length: string): string => `${OK}Content-Length: ${length}\r\n\r\n`;

/** The phase, the body and the rest. They must not depend on how the bytes are split. */
function outcomes(bytes: string, method = "GET"): string[] {
  const halves = [...bytes].map((_, at) => [bytes.slice(0, at), bytes.slice(at)]);
  const all = [[...bytes], ...halves].map((pieces) => {
    const reader = new ResponseReader(method, 100, () => {});
    const body = pieces.map((piece) => reader.read(piece)).join("");
    return reader.phase === "INVALID" ? "INVALID" : [reader.phase, body, reader.rest].join("|");
  });
  return [...new Set(all)];
}

test.each([
  [`${sized("02 ")}\0\xffmore`, "DONE|\0\xff|more"],
  [`${sized("5000000000")}ok`, "BODY|ok|"],
  [`${OK}\r\n\r\n\r\n`, "BODY|\r\n\r\n|"],
  [`\r\nHTTP/1.1 100\n\n${sized("0")}`, "DONE||"],
  ["HTTP/1.1 101\r\nUpgrade: x\r\n\r\nframe", "DONE||frame"],
  [CHUNKED.replace("200", "304"), "DONE||"],
  [
    `${CHUNKED}0A;a="b"\r\n0123456789\r\n5 \r\n0\r\n\r\n\r\n00\r\nX: 1\r\n\r\nmore`,
    "DONE|01234567890\r\n\r\n|more",
  ],
  [`${CHUNKED}2\r\nok\r\n0\r\n`, "TRAILER|ok|"],
])("%j is read as %j", (bytes, outcome) => {
  expect(outcomes(bytes)).toEqual([outcome]);
});

test.each([sized("2"), CHUNKED, `${OK}\r\n`])("%j has no body after HEAD", (bytes) => {
  expect(outcomes(bytes, "HEAD")).toEqual(["DONE||"]);
});

test.each([
  ...["", "+2", "0x2", "1e1", "2 2", "2,3", "9".repeat(17)].map(sized),
  ...["no colon", ": a", "a b: c", "\xe9: a", `X: ${"x".repeat(99)}`].map(
    (it) => `${OK}${it}\r\n\r\n`,
  ),
  ...[
    "",
    "-1",
    "0x2",
    "2\nok",
    "2;a\rb",
    "f".repeat(14),
    "0".repeat(101),
    "1\r\nok",
    `0\r\n${OK}`,
  ].map((it) => `${CHUNKED}${it}\r\n`),
  "\r\n".repeat(51),
  "SSH-2.0",
])("%j is invalid", (bytes) => {
  expect(outcomes(bytes)).toEqual(["INVALID"]);
});

test("a head does not keep the body that arrived with it on the heap", () => {
  setFlagsFromString("--expose-gc");
  const heapBytes = (): number => {
    runInNewContext("gc()");
    return process.memoryUsage().heapUsed;
  };
  const bytes = Buffer.from(`${sized("1000000")}${"x".repeat(64_000)}`);
  const readers = Array.from({ length: 500 }, () => new ResponseReader("GET", 100, () => {}));
  const before = heapBytes();
  for (const reader of readers) reader.read(bytes.toString("latin1"));
  expect((heapBytes() - before) / readers.length).toBeLessThan(8_000);
});
