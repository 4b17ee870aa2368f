import { expect, test } from "vitest";
import {
  fileNameBytes,
  fileNameText,
  shownFileName,
} from "../../worker/protocol/files/file-name.ts";
import { encodeUtf8 } from "../../worker/protocol/wire/utf8.ts";
import { fc } from "../support/search.ts";

test("a name in UTF-8 is its own text", () => {
  for (const name of ["stdout", "café", "日本語 🎉", "a\u0001b"]) {
    expect(fileNameText(encodeUtf8(name))).toBe(name);
    expect(fileNameBytes(name)).toEqual(encodeUtf8(name));
  }
});

test("a byte that is not UTF-8 is one character, for people the one that terminals show", () => {
  const latin = Uint8Array.from([0x63, 0x61, 0x66, 0xe9]);
  expect(fileNameText(latin)).toBe("caf\uefe9");
  expect(shownFileName(fileNameText(latin))).toBe("caf\ufffd");
});

test("whatever its bytes are, a name leads back to them, and no two names have one text", () => {
  // Characters of the range that stands for bytes are among them.
  const bytes = fc.oneof(
    fc.uint8Array({ maxLength: 12 }),
    fc.constantFrom("\uef80", "\uefff", "x\uefe9").map(encodeUtf8),
  );
  fc.assert(
    fc.property(bytes, (name) => {
      expect(fileNameBytes(fileNameText(name))).toEqual(name);
    }),
  );
});
