import { once } from "node:events";
import { createServer } from "node:http";
import { connect } from "node:net";
import { text } from "node:stream/consumers";
import { expect, onTestFinished, test } from "vitest";
import { writeChunk } from "../../../agent/host/http/write-chunk.ts";

test("each piece is one HTTP chunk, within a tick and after a full buffer", async () => {
  const pieces = ["a", "bc", "d".repeat(200_000), "e", "f"];
  const server = createServer(async (_request, response) => {
    for (const piece of pieces) if (!writeChunk(response, piece)) await once(response, "drain");
    response.end();
  });
  onTestFinished(() => void server.close());
  await once(server.listen(0, "127.0.0.1"), "listening");
  const client = connect(server.address().port, "127.0.0.1");
  client.write("GET / HTTP/1.1\r\nHost: test\r\nConnection: close\r\n\r\n");
  const [, body] = (await text(client)).split("\r\n\r\n");
  const chunks = pieces.flatMap((piece) => [piece.length.toString(16), piece]);
  expect(body.split("\r\n")).toEqual([...chunks, "0"]);
});
