/** R2's binding in memory, with short pages. `test/e2e/tasks/build.slow.test.ts` uses workerd's. */
import { createHash } from "node:crypto";

const PAGE = 3;

export class MemoryBucket {
  readonly objects = new Map();

  async head(key: string) {
    return this.objects.get(key) ?? null;
  }

  async get(key: string) {
    const object = await this.head(key);
    return object && Object.assign(new Response(object.data), object);
  }

  async put(key: string, value, { sha256, customMetadata } = {}) {
    const data = Buffer.from(await new Response(value).arrayBuffer());
    if (sha256 && sha256 !== createHash("sha256").update(data).digest("hex"))
      throw new Error("put: the checksum did not match (10037)");
    this.objects.set(key, { key, data, size: data.length, customMetadata, uploaded: new Date() });
  }

  async delete(keys: string | string[]) {
    for (const key of [keys].flat()) this.objects.delete(key);
  }

  async list({ prefix, cursor = "" }) {
    const keys = [...this.objects.keys()].filter((it) => it.startsWith(prefix) && it > cursor);
    const objects = keys
      .sort()
      .slice(0, PAGE)
      .map((key) => this.objects.get(key));
    return { objects, cursor: keys.length > PAGE ? keys[PAGE - 1] : undefined };
  }

  age(hours: number): void {
    for (const object of this.objects.values())
      object.uploaded = new Date(object.uploaded - hours * 3_600_000);
  }
}
