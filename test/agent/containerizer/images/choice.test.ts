/** Parsing of registry challenges, platform lists and image names. */
import { describe, expect, test } from "vitest";
import { parseManifest } from "../../../../agent/containerizer/images/manifest.ts";
import {
  type MachineFacts,
  type Platform,
  platformsOf,
} from "../../../../agent/containerizer/images/platforms.ts";
import { parseChallenge, placeOf } from "../../../../agent/containerizer/images/registry.ts";
import { imageName } from "../../../../worker/protocol/docker/image-name.ts";
import { defined } from "../../../../worker/std/assert.ts";

describe("a challenge", () => {
  const bearer = { scheme: "bearer", parameters: { realm: "https://t/x,y", service: "s" } };

  test.each([
    ['Basic realm="a", Bearer realm="https://t/x,y",service="s"'],
    ['Bearer realm="https://t/x,y",service="s", Basic realm="a"'],
    ['BASIC realm="a" , bearer  Realm = "https://t/x,y" , service=s'],
    ['Negotiate, Negotiate YII+/=, Basic realm="a", Bearer realm="https://t/x,y", service=s'],
  ])("is answered by a token where one is offered: %s", (header) => {
    expect(parseChallenge(header)).toEqual(bearer);
  });

  test("is answered by a password where nothing else is offered, or not at all", () => {
    const basic = { scheme: "basic", parameters: { realm: 'a "b", Bearer c' } };
    expect(parseChallenge('Digest realm="d", Basic realm="a \\"b\\", Bearer c"')).toEqual(basic);
    expect(parseChallenge("Basic")).toEqual({ scheme: "basic", parameters: {} });
    for (const none of [undefined, "", ",", 'Digest realm="d"', "=", '"']) {
      expect(parseChallenge(none)).toBeUndefined();
    }
  });
});

describe("in a platform list", () => {
  const machine = (architecture: string, over: Partial<MachineFacts> = {}): readonly Platform[] =>
    platformsOf({ architecture, endianness: "LE", processorFlags: new Set(), ...over });
  const level2 = ["cx16", "lahf_lm", "popcnt", "sse4_1", "sse4_2", "ssse3"];
  const level3 = ["avx", "avx2", "bmi1", "bmi2", "f16c", "fma", "abm", "movbe", "xsave"];

  /** The entries tried, in order. Names are os/architecture/variant; empty means no platform. */
  function chosen(names: readonly string[], platforms: readonly Platform[]): readonly string[] {
    const manifests = names.map((name, index) => {
      const [os, architecture, variant] = name.split("/");
      const digest = `sha256:${String(index).padStart(64, "0")}`;
      return { digest, size: 1, ...(name !== "" && { platform: { os, architecture, variant } }) };
    });
    const manifest = parseManifest(JSON.stringify({ manifests }), platforms);
    if (!manifest.ok) return [manifest.error];
    if (manifest.value.kind !== "INDEX") return [];
    return manifest.value.candidates.map(({ digest }) =>
      defined(names[Number(digest.slice(7))], ""),
    );
  }

  test("a processor gets the best that it can run", () => {
    const names = ["linux/amd64/v3", "linux/amd64", "linux/amd64/v2", "linux/386", "windows/amd64"];
    const [v3 = "", plain = "", v2 = "", old = ""] = names;
    expect(chosen(names, machine("x64"))).toEqual([plain, old]);
    const second = { processorFlags: new Set(level2) };
    expect(chosen(names, machine("x64", second))).toEqual([v2, plain, old]);
    const third = { processorFlags: new Set([...level2, ...level3]) };
    expect(chosen(names, machine("x64", third))).toEqual([v3, v2, plain, old]);
    expect(chosen([v3], machine("x64"))).toEqual([
      "the image is not available for linux/amd64; available platforms: linux/amd64/v3",
    ]);
  });

  test("architectures are Go's, in all their spellings", () => {
    const power = ["linux/ppc64", "linux/ppc64le"];
    expect(chosen(power, machine("ppc64"))).toEqual(["linux/ppc64le"]);
    expect(chosen(power, machine("ppc64", { endianness: "BE" }))).toEqual(["linux/ppc64"]);
    expect(chosen(["linux/x86_64/v1", "linux/amd64"], machine("x64"))).toHaveLength(2);
    const arm = ["linux/arm/v6", "linux/arm", "linux/aarch64", "linux/arm64/v8", "linux/arm/v8"];
    const [v6 = "", v7 = "", long = "", arm64 = "", v8 = ""] = arm;
    expect(chosen(arm, machine("arm64"))).toEqual([long, arm64, v8, v7, v6]);
    expect(chosen(arm, machine("arm"))).toEqual([v7, v6]);
  });

  test("entries without a platform come last, and non-images are skipped", () => {
    const names = ["", "unknown/unknown", "linux/amd64"];
    expect(chosen(names, machine("x64"))).toEqual(["linux/amd64", ""]);
    const signature = { mediaType: "application/x-signature", digest: `sha256:${"0".repeat(64)}` };
    const manifests = [{ ...signature, size: 1 }];
    expect(parseManifest(JSON.stringify({ manifests }), machine("x64"))).toMatchObject({
      error: "the image is not available for linux/amd64; available platforms: none",
    });
  });
});

test("an image's name selects its registry, which defaults to the operator's", () => {
  const at = (text: string, own?: string): string => {
    const name = imageName(text);
    if (!name.ok) return "malformed";
    const { url, registry, repository } = placeOf(name.value, own ? new URL(own) : undefined);
    return `${url.origin} ${registry} ${repository}`;
  };
  const hub = "https://registry-1.docker.io docker.io";
  expect(at("debian")).toBe(`${hub} library/debian`);
  expect(at("team/app:1")).toBe(`${hub} team/app`);
  const own = "http://images.example:5000";
  expect(at("debian", own)).toBe(`${own} images.example:5000 debian`);
  expect(at("team/app", own)).toBe(`${own} images.example:5000 team/app`);
  expect(at("images.example:5000/app", own)).toBe(`${own} images.example:5000 app`);
  // Naming Docker's registry explicitly selects it.
  expect(at("docker.io/debian", own)).toBe(`${hub} library/debian`);
  expect(at("index.docker.io/debian")).toBe(`${hub} library/debian`);
  expect(at("debian", "https://registry-1.docker.io")).toBe(`${hub} library/debian`);
  expect(at("localhost:5000/a")).toBe("http://localhost:5000 localhost:5000 a");
  expect(at("quay.io/a")).toBe("https://quay.io quay.io a");
});
