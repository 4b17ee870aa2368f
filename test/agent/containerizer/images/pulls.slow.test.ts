/** Pulling images into the store from a registry or a folder of archives. */
import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import type { ServerResponse } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test } from "vitest";
import type { ImageOptions } from "../../../../agent/containerizer/images/options.ts";
import { Pulls } from "../../../../agent/containerizer/images/pulls.ts";
import type { ImageSpec } from "../../../../agent/containerizer/images/spec.ts";
import { ImageStore, type StoredImage } from "../../../../agent/containerizer/images/store.ts";
import { Outward } from "../../../../agent/http-client/outward.ts";
import { imageName } from "../../../../worker/protocol/docker/image-name.ts";
import { assert } from "../../../../worker/std/assert.ts";
import type { Result } from "../../../../worker/std/result.ts";
import {
  digestOf,
  type ImageRegistry,
  PASSWORD,
  startImageRegistry,
  USER,
} from "../../../support/image-registry.ts";
import { requirement } from "../../../support/require.ts";
import { tarOf } from "../../../support/tar.ts";

const root = requirement("root");
const outward = new Outward({ keepAlive: false });
let registry: ImageRegistry;
let directory: string;
let store: ImageStore;
let sayings: string[];

beforeAll(async () => {
  registry = await startImageRegistry();
});
afterAll(() => registry.close());
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), "rimrock-pulls-"));
  store = new ImageStore(join(directory, "store"));
  registry.intercept = undefined;
  registry.asked.length = 0;
  sayings = [];
});
afterEach(() => rmSync(directory, { recursive: true, force: true }));

const low = tarOf([{ name: "low", content: "low" }]);
const high = tarOf([{ name: "high", content: "high" }]);

function pullsOf(over: Partial<ImageOptions> = {}): Pulls {
  return new Pulls(store, {
    ...{
      storeDirectory: store.directory,
      owner: directory,
      source: { kind: "REGISTRY", url: undefined },
    },
    ...{ dockerConfig: "{}", outward, stallMs: 2_000, ...over },
  });
}

async function pull(
  text: string,
  options: {
    readonly pulls?: Pulls;
    readonly signal?: AbortSignal;
    readonly spec?: Partial<ImageSpec>;
  } = {},
): Promise<Result<StoredImage, string>> {
  const name = imageName(text);
  assert(name.ok, "the test names an image");
  const { pulls = pullsOf(), signal = new AbortController().signal, spec = {} } = options;
  return await pulls.get({
    ...{ name: name.value, spec: { name: text, cached: true, ...spec }, signal },
    ...{ sandboxDirectory: directory, report: (line) => sayings.push(line) },
  });
}

/** Returns the error; the pull must leave nothing behind. */
async function refusal(...asked: Parameters<typeof pull>): Promise<string> {
  const pulled = await pull(...asked);
  expect(store.images()).toEqual([]);
  return pulled.ok ? "" : pulled.error;
}

const at = (name: string): string => `${registry.host}/${name}`;
const config = (pair: string): string =>
  JSON.stringify({
    auths: { [registry.host]: { auth: Buffer.from(pair).toString("base64") } },
  });
const known = (): string => config(`${USER}:${PASSWORD}`);

describe.skipIf(root.missing)(root.title("an image"), () => {
  test("of either family comes whole, with its configuration", async () => {
    for (const isOci of [false, true]) {
      const name = `public/family-${isOci}:1`;
      const layers = [low, high];
      registry.push(name, { layers, isOci, config: { Env: ["A=b"], Cmd: ["x"], User: "u" } });
      const pulled = await pull(at(name));
      expect(pulled).toMatchObject({
        value: { config: { env: ["A=b"], cmd: ["x"], entrypoint: [], user: "u" } },
      });
      const paths = pulled.ok ? store.layersOf(pulled.value)?.map((layer) => layer.diffId) : [];
      expect(paths).toEqual([digestOf(high), digestOf(low)]);
    }
    expect(sayings[0]).toMatch(/^Fetching the image '.*': 2 layers, 0\.0 MB$/);
  });

  test("that is stored is not requested again unless its task asks for that", async () => {
    registry.push("public/moving:1", { layers: [low] });
    const first = await pull(at("public/moving:1"));
    registry.asked.length = 0;
    expect(await pull(at("public/moving:1"))).toEqual(first);
    expect(registry.asked).toEqual([]);
    const fresh = { spec: { cached: false } };
    expect(await pull(at("public/moving:1"), fresh)).toEqual(first);
    expect(registry.asked).toHaveLength(1);
    registry.push("public/moving:1", { layers: [low, high] });
    const second = await pull(at("public/moving:1"), fresh);
    expect(second).toMatchObject({
      value: { config: { diffIds: [digestOf(low), digestOf(high)] } },
    });
    // Only the new layer is fetched.
    expect(registry.asked.filter((path) => path.includes("/blobs/"))).toHaveLength(2);
  });

  test.for([false, true])(
    "that is unchanged is confirmed by HEAD (in a list: %s)",
    async (isOci) => {
      const name = at(`public/still-${isOci}:1`);
      registry.push(`public/still-${isOci}:1`, { layers: [low], isOci });
      const first = await pull(name);
      const methods = [];
      registry.intercept = ({ method }) => methods.push(method) < 0;
      const again = await pull(name, { spec: { cached: false } }).finally(() => {
        registry.intercept = undefined;
      });
      expect([again, methods]).toEqual([first, ["HEAD"]]);
    },
  );

  test("that many tasks want is fetched once, even if one of them cancels", async () => {
    registry.push("public/wanted:1", { layers: [low, high] });
    const pulls = pullsOf();
    let release = (): void => {};
    const held = new Promise<void>((resolve) => {
      release = resolve;
    });
    registry.intercept = (request, response) => {
      if (!request.url?.includes("/blobs/")) return false;
      void held.then(() => {
        const digest = request.url?.split("/").at(-1) ?? "";
        response.end(registry.blobs.get(digest));
      });
      return true;
    };
    const impatient = new AbortController();
    const waits = [
      pull(at("public/wanted:1"), { pulls, signal: impatient.signal }),
      pull(at("public/wanted:1"), { pulls }),
      pull(at("public/wanted:1"), { pulls }),
    ];
    setTimeout(() => impatient.abort(), 50);
    expect(await waits[0]).toEqual({ ok: false, error: "the pull was canceled" });
    release();
    expect(await waits[1]).toMatchObject({ ok: true });
    expect(await waits[2]).toMatchObject({ ok: true });
    expect(registry.asked.filter((path) => path.includes("/manifests/"))).toHaveLength(1);
  });

  test("is abandoned when no task waits for it, and pulled when requested again", async () => {
    registry.push("public/slow:1", { layers: [high] });
    const abort = new AbortController();
    const ended = new Promise<void>((resolve) => {
      registry.intercept = (request, response) => {
        if (!request.url?.includes("/blobs/")) return false;
        response.once("close", resolve);
        abort.abort();
        return true;
      };
    });
    const pulls = pullsOf();
    const waiting = pull(at("public/slow:1"), { pulls, signal: abort.signal });
    expect(await waiting).toMatchObject({ error: "the pull was canceled" });
    await ended;
    registry.intercept = undefined;
    expect(await pull(at("public/slow:1"), { pulls })).toMatchObject({ ok: true });
  });

  test("resumes after an interruption, and is refused if corrupted in transit", async () => {
    registry.push("public/broken:1", {
      layers: [tarOf([{ name: "x", content: "x".repeat(5_000) }])],
      compress: (layer) => layer,
    });
    const ranges: (string | undefined)[] = [];
    registry.intercept = (request, response) => {
      const blob = registry.blobs.get(request.url?.split("/").at(-1) ?? "");
      if (blob === undefined || blob.length < 5_000) return false;
      ranges.push(request.headers.range);
      if (ranges.length > 1) return false;
      response.writeHead(200, { "content-length": blob.length });
      response.write(blob.subarray(0, 3_000), () => response.destroy());
      return true;
    };
    expect(await pull(at("public/broken:1"))).toMatchObject({ ok: true });
    expect(ranges).toEqual([undefined, "bytes=3000-"]);
  });

  test("with wrong bytes in a layer, configuration or manifest is refused", async () => {
    registry.push("public/forged:1", { layers: [tarOf([{ name: "forged" }])] });
    for (const what of ["layer", "config"]) {
      registry.intercept = (request, response) => {
        const blob = registry.blobs.get(request.url?.split("/").at(-1) ?? "");
        const isConfig = blob?.toString("latin1", 0, 1) === "{";
        if (blob === undefined || isConfig !== (what === "config")) return false;
        const forged = Buffer.from(blob);
        forged[forged.length - 1] = (forged.at(-1) ?? 0) ^ 1;
        response.end(forged);
        return true;
      };
      expect(await refusal(at("public/forged:1"))).toMatch(
        /digest mismatch: expected sha256:.*, got sha256:/,
      );
    }
    registry.intercept = (request, response) => {
      if (!request.url?.includes("/manifests/")) return false;
      response.end("{}");
      return true;
    };
    const digest = `sha256:${"0".repeat(64)}`;
    expect(await refusal(`${at("public/forged")}@${digest}`)).toContain(`expected ${digest}`);
    expect(readdirSync(join(store.directory, "l"))).toEqual([]);
  });

  test("is available to users that its registry knows", async () => {
    for (const name of ["private/image:1", "basic/image:1"]) {
      registry.push(name, { layers: [low] });
      expect(await refusal(at(name))).toContain("give the agent credentials with --docker-config");
      const wrong = pullsOf({ dockerConfig: config(`${USER}:wrong`) });
      expect(await refusal(at(name), { pulls: wrong })).toContain(
        "rejected this agent's credentials",
      );
    }
    expect(
      await pull(at("basic/image:1"), { pulls: pullsOf({ dockerConfig: known() }) }),
    ).toMatchObject({ ok: true });
    const own = { spec: { credentials: known() } };
    expect(await pull(at("private/image:1"), own)).toMatchObject({ ok: true });
  });

  test("pulled with a task's credentials cannot use a credential helper", async () => {
    const credentials = JSON.stringify({
      credsStore: "evil",
      credHelpers: { [registry.host]: "evil" },
    });
    registry.push("private/other:1", { layers: [low] });
    expect(await refusal(at("private/other:1"), { spec: { credentials } })).toContain(
      "requires credentials",
    );
    const bad = { spec: { credentials: "secret" } };
    expect(await refusal(at("private/other:1"), bad)).not.toContain("secret");
  });

  test("that is missing, for another platform, or in an old format is reported as such", async () => {
    registry.push("public/there:1", { layers: [low], isOci: true, architecture: "mips" });
    expect(await refusal(at("public/nowhere:1"))).toContain(
      "has no such image; check the image name and tag",
    );
    expect(await refusal(at("public/there:1"))).toMatch(
      /not available for linux\/\w+; available platforms: linux\/sparc, linux\/mips/,
    );
    registry.intercept = (_, response) => {
      response.end(JSON.stringify({ schemaVersion: 1 }));
      return true;
    };
    expect(await refusal(at("public/there:1"))).toContain("the obsolete schema 1");
    expect(await refusal("127.0.0.1:1/x")).toContain("127.0.0.1:1: ECONNREFUSED");
  });

  test("is found in nested lists, by its configuration if they name no platform", async () => {
    const plain = { layers: [low] };
    const foreign = registry.push("public/foreign:1", { ...plain, architecture: "mips" });
    const right = registry.push("public/right:1", plain);
    const listOf = (...digests: readonly string[]): string => {
      const manifests = digests.map((digest) => ({ digest, size: 1 }));
      const content = Buffer.from(JSON.stringify({ schemaVersion: 2, manifests }));
      registry.blobs.set(digestOf(content), content);
      return digestOf(content);
    };
    const found = await pull(`${at("public/list")}@${listOf(listOf(foreign), listOf(right))}`);
    expect(found).toMatchObject({ value: { digest: right } });
    const endless = listOf(listOf(listOf(listOf(listOf(right)))));
    expect((await pull(`${at("public/list")}@${endless}`)).ok).toBe(false);
    expect(await pull(`${at("public/list")}@${listOf(foreign)}`)).toMatchObject({
      error: expect.stringMatching(
        /not available for linux\/\w+; available platforms: linux\/mips/,
      ),
    });
  });

  test("of a registry that offers tokens and passwords gets a token", async () => {
    registry.push("private/both:1", { layers: [low] });
    registry.intercept = (request, response) => {
      if (!request.url?.startsWith("/v2/") || request.headers.authorization === "Bearer let-in") {
        return false;
      }
      const realm = `Basic realm="Registry", Bearer realm="http://${registry.host}/token"`;
      response.writeHead(401, { "www-authenticate": realm }).end();
      return true;
    };
    const pulls = pullsOf({ dockerConfig: known() });
    expect(await pull(at("private/both:1"), { pulls })).toMatchObject({ ok: true });
  });

  test("without a registry in its name uses the operator's registry and its password", async () => {
    registry.push("private/own:1", { layers: [low] });
    registry.push("plain:1", { layers: [low] });
    const url = new URL(`http://${registry.host}`);
    const pulls = pullsOf({ dockerConfig: known(), source: { kind: "REGISTRY", url } });
    expect(await pull("plain:1", { pulls })).toMatchObject({ ok: true });
    expect(await pull("private/own:1", { pulls })).toMatchObject({ ok: true });
  });

  test("eventually arrives from a flaky registry, but not from a silent one", async () => {
    registry.push("public/busy:1", { layers: [low] });
    let refused = 0;
    registry.intercept = (_, response) => {
      if (refused++ > 0) return false;
      response.writeHead(429, { "retry-after": "0" });
      response.end();
      return true;
    };
    expect(await pull(at("public/busy:1"))).toMatchObject({ ok: true });
    registry.intercept = () => true;
    const quick = pullsOf({ stallMs: 20 });
    expect(await pull(at("public/silent:1"), { pulls: quick })).toMatchObject({
      error: expect.stringContaining("no data received"),
    });
  });

  const faults: Readonly<Record<string, (response: ServerResponse) => unknown>> = {
    "a 503": (response) => response.writeHead(503, { "retry-after": "0" }).end(),
    "a 429": (response) => response.writeHead(429, { "retry-after": "0" }).end(),
    "a 408": (response) => response.writeHead(408, { "retry-after": "0" }).end(),
    "a redirect": (response) => response.writeHead(307, { location: response.req.url }).end(),
    "a lost connection": (response) => response.destroy(),
    "half a response": (response) => {
      response.writeHead(200, { "content-length": 99 }).flushHeaders();
      response.socket?.end();
    },
  };
  const steps = ["challenge", "token", "manifest", "configuration", "layer"];
  test.each(steps.flatMap((step) => Object.keys(faults).map((fault) => [fault, step] as const)))(
    "arrives after %s in place of its %s",
    async (fault, step) => {
      registry.push("private/flaky:1", { layers: [low] });
      registry.intercept = (_, response) => {
        if (steps[registry.asked.length - 1] !== step) return false;
        faults[fault]?.(response);
        return true;
      };
      const pulls = pullsOf({ dockerConfig: known() });
      expect(await pull(at("private/flaky:1"), { pulls })).toMatchObject({ ok: true });
      expect(registry.asked.length).toBeGreaterThan(steps.length);
    },
  );

  test("does not leak the password to a redirect target", async () => {
    registry.push("basic/moved:1", { layers: [low] });
    const elsewhere = await startImageRegistry();
    const seen: (string | undefined)[] = [];
    elsewhere.intercept = (request, response) => {
      seen.push(request.headers.authorization);
      response.end(registry.blobs.get(request.url?.split("/").at(-1) ?? ""));
      return true;
    };
    registry.intercept = (request, response) => {
      if (!request.url?.includes("/blobs/") || request.headers.authorization === undefined)
        return false;
      response.writeHead(307, { location: `http://${elsewhere.host}${request.url}` });
      response.end();
      return true;
    };
    const pulls = pullsOf({ dockerConfig: known() });
    expect(await pull(at("basic/moved:1"), { pulls })).toMatchObject({ ok: true });
    expect(new Set(seen)).toEqual(new Set([undefined]));
    await elsewhere.close();
  });
});

describe.skipIf(root.missing)(root.title("a folder of archives"), () => {
  function archive(
    layers: readonly Buffer[],
    over: Readonly<Record<string, unknown>> = {},
  ): Buffer {
    const configuration = JSON.stringify({
      ...{ os: "linux", config: { Cmd: ["x"] } },
      rootfs: { diff_ids: layers.map(digestOf) },
    });
    const manifest = {
      ...{ Config: "config.json", RepoTags: ["team/tool:2"] },
      Layers: layers.map((_, index) => `${index}/layer.tar`),
      ...over,
    };
    return tarOf([
      { name: "manifest.json", content: JSON.stringify([manifest]) },
      { name: "config.json", content: configuration },
      ...layers.map((content, index) => ({ name: `${index}/layer.tar`, content })),
    ]);
  }
  const folderPulls = (): Pulls => pullsOf({ source: { kind: "FOLDER", path: directory } });

  test("provides images by name, with or without a tag", async () => {
    mkdirSync(join(directory, "team"));
    writeFileSync(join(directory, "team/tool:2.tar"), archive([low, high]));
    writeFileSync(join(directory, "plain.tar"), archive([low]));
    const pulls = folderPulls();
    expect(await pull("team/tool:2", { pulls })).toMatchObject({
      value: { config: { diffIds: [digestOf(low), digestOf(high)], cmd: ["x"] } },
    });
    expect(await pull("plain", { pulls })).toMatchObject({ ok: true });
    expect(await pull("plain:3", { pulls })).toMatchObject({ ok: true });
    expect(registry.asked).toEqual([]);
  });

  test("refuses an image that is not an archive, or reaches outside it", async () => {
    writeFileSync(join(directory, "none.tar"), tarOf([{ name: "x" }]));
    writeFileSync(join(directory, "out.tar"), archive([low], { Layers: ["../../../outside"] }));
    writeFileSync(
      join(directory, "link.tar"),
      Buffer.concat([
        tarOf([{ name: "etc", type: "2", link: "/etc" }]).subarray(0, -1_024),
        archive([low], { Layers: ["etc/passwd"] }),
      ]),
    );
    const pulls = folderPulls();
    expect(await refusal("none", { pulls })).toContain("not a `docker save` archive");
    expect(await refusal("out", { pulls })).toContain("is missing from the archive");
    expect(await refusal("link", { pulls })).toContain("is missing from the archive");
    expect(await refusal("missing", { pulls })).toContain("no image archive found");
    const digest = `sha256:${"0".repeat(64)}`;
    expect(await refusal(`missing@${digest}`, { pulls })).toContain("by tag");
    expect(registry.asked).toEqual([]);
  });
});
