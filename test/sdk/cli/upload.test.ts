import { expect, test, vi } from "vitest";
import { Uploader } from "../../../agent/publish/build/upload.ts";

function openUploader() {
  const blobs = { putPart: vi.fn(), commit: vi.fn(async () => {}) };
  const context = { operator: { blobs } };
  return { ...blobs, uploader: new Uploader(context, "red") };
}

const blob = { digest: "sha256:0", parts: [], maxBytes: 1_000 };
const compressed = (name: string, bytes: number) => ({ name, read: () => [Buffer.alloc(bytes)] });

test("a layer of unknown size above the limit is reported before any layer is sent", async () => {
  const { uploader, putPart, commit } = openUploader();
  const [fits, exceeds] = [compressed("layer 1", 1_000), compressed("layer 2", 1_001)];
  await expect(uploader.upload([blob, fits], [blob, exceeds])).rejects.toThrow(
    /layer 2 is larger than the limit .* or use --registry/,
  );
  expect(putPart).not.toHaveBeenCalled();
  await uploader.upload([blob, fits]);
  expect(commit).toHaveBeenCalledOnce();
});

test("a control plane that states no limit takes 2 GB", async () => {
  const { uploader, putPart } = openUploader();
  const content = { ...compressed("layer 1", 1), bytes: 2e9 + 1 };
  await expect(uploader.upload([{ ...blob, maxBytes: undefined }, content])).rejects.toThrow(
    "the limit of 2 GB; upgrade the control plane",
  );
  expect(putPart).not.toHaveBeenCalled();
});
