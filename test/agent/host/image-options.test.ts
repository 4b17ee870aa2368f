import { mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, test } from "vitest";
import { whyNoImages } from "../../../agent/containerizer/images/machine.ts";
import { readImageOptions } from "../../../agent/options/containers.ts";
import { readOptions } from "../../../agent/options/sources.ts";
import { assert } from "../../../worker/std/assert.ts";
import { err } from "../../../worker/std/result.ts";
import { requirement } from "../../support/require.ts";

const cgroups = requirement("cgroups");

function read(...args: string[]) {
  const given = readOptions({ args, env: {}, readFile: () => err("no") });
  assert(given.ok, "the line is in order");
  return { choice: readImageOptions(given.value), mistakes: given.value.mistakes };
}

test("images come from a registry or a folder, and only Docker images are supported", () => {
  expect(read().choice).toEqual({
    ...{ isEnabled: true, source: { kind: "REGISTRY", url: undefined } },
    ...{ storeDirectory: undefined, collection: undefined, runtimeChoice: "auto" },
  });
  expect(read("--oci-runtime", "runc").choice.runtimeChoice).toBe("runc");
  const folder = read("--docker-registry", "/srv/images/", "--docker-store-dir", "/srv/store");
  expect(folder.choice).toMatchObject({
    ...{ source: { kind: "FOLDER", path: "/srv/images" }, storeDirectory: "/srv/store" },
  });
  const url = read("--docker-registry", "https://registry.example.com");
  expect(url.choice.source).toMatchObject({ url: new URL("https://registry.example.com") });
  const gc = '{"image_disk_watch_interval": {"nanoseconds": 2000000000}, "excluded_images": ["a"]}';
  expect(read("--image-gc-config", gc).choice.collection).toEqual({
    ...{ headroom: 0.1, everyMs: 2_000, excluded: ["a"] },
  });
  expect(read("--image-providers", "docker").choice.isEnabled).toBe(true);
  expect(read("--image-providers", "none").choice.isEnabled).toBe(false);
});

test.each([
  ["--docker-registry", "registry.example.com", "is neither a URL like"],
  ["--docker-registry", "https://example.com/v2", "must not contain a path, query or credentials"],
  ["--docker-registry", "https://me@example.com", "must not contain a path, query or credentials"],
  ["--docker-store-dir", "/srv/a,b", "contains a comma"],
  ["--image-providers", "APPC", "unsupported image type 'APPC'"],
  ["--image-provisioner-backend", "aufs", "is not supported"],
  ["--image-gc-config", "0.1x", "is not JSON"],
  ["--image-gc-config", '{"image_disk_headroom": 2}', "must be a fraction"],
  ["--image-gc-config", '{"excluded_images": [1]}', "is not a list of names"],
  ["--image-gc-config", '{"image_disk_watch_interval": {}}', "must be a duration"],
  ["--image-gc-config", '{"headroom": 0.1}', "unknown field 'headroom'"],
])("%s %s is a mistake", (option, value, said) => {
  const { mistakes } = read(option, value);
  expect(mistakes).toEqual([expect.stringContaining(said)]);
  expect(mistakes[0]).toMatch(new RegExp(`^${option}[ :]`));
});

test.skipIf(cgroups.missing)(
  cgroups.title("the trial of layers leaves nothing behind"),
  async () => {
    const directory = mkdtempSync(join(tmpdir(), "rimrock-trial-"));
    try {
      expect(await whyNoImages(directory)).toBeUndefined();
      expect(readdirSync(directory)).toEqual([]);
      // As in util-linux 2.32.
      const umount = join(directory, "umount");
      const refusal = 'case " $* " in *" -N "*) echo "invalid option -- \'N\'" >&2; exit 1; esac';
      writeFileSync(umount, `#!/bin/sh\n${refusal}\nexec umount "$@"\n`, { mode: 0o755 });
      expect(await whyNoImages(directory, { umount })).toMatch(
        /^umount cannot .*invalid option -- 'N'.*; images need util-linux 2.33 or newer$/,
      );
    } finally {
      rmSync(directory, { recursive: true, force: true });
    }
  },
);
