/** Random layers on which Docker's overlay driver and the OCI specification agree. */
import { posix } from "node:path";
import { prng } from "../../../../worker/std/prng.ts";
import { type TarMember, tarOf } from "../../../support/tar.ts";

/** Few names, so that members collide. */
const NAMES = ["a", "b", "é c", "l".repeat(110)];

/** Lowest layer first. Some symlinks point to `outside`, a directory of the host. */
export function generateLayers(seed: number, outside: string): Buffer[] {
  const { below } = prng(seed);
  const pick = <T>(items: readonly T[]): T => items[below(items.length)] as T;
  /** The type of each path in the merged image. */
  const image = new Map<string, string>();
  /** Here directories have extended attributes, and are never implied, which would hide those. */
  const isMarked = (name: string): boolean => /^[aé]/.test(name);
  return Array.from({ length: 2 + below(3) }, (_, index) => {
    const members: TarMember[] = [];
    const layer = new Map<string, string>();
    const remove = (prefix: string): void => {
      for (const map of [image, layer])
        for (const name of map.keys()) if (`${name}/`.startsWith(prefix)) map.delete(name);
    };
    const add = (name: string, type: string, { link = "", spelled = name } = {}): void => {
      const hasAttributes = (type === "0" || (type === "5" && isMarked(name))) && below(2) === 0;
      const attribute = `SCHILY.xattr.${pick(["user.note", "user.5%25", "trusted.mine"])}`;
      members.push({
        ...{ name: "x", type, userId: pick([0, 7]), groupId: pick([0, 70_000]) },
        mode: pick(type === "5" ? [0o755, 0o700, 0o1777] : [0o644, 0o4755, 0o2750, 0]),
        content: type === "0" ? `${below(10)}`.repeat(pick([0, 5, 512, 700])) : "",
        pax: {
          path: pick(["", "./", "/", "q/../"]) + spelled,
          mtime: pick(["1", "1700000000.5"]),
          ...(link !== "" && { linkpath: link }),
          ...(hasAttributes && { [attribute]: `v\0\n${below(99)}` }),
        },
      });
      if (type !== "5" || image.get(name) !== "5") remove(`${name}/`);
      for (const map of [image, layer]) map.set(name, type);
    };
    const addParents = (name: string): void => {
      const parent = posix.dirname(name);
      if (parent === ".") return;
      addParents(parent);
      if (layer.get(parent) === "5") return;
      if (isMarked(parent) || (image.get(parent) ?? "5") !== "5" || below(2)) add(parent, "5");
      for (const map of [image, layer]) map.set(parent, "5");
    };
    const own = (type: string): string[] =>
      [...layer.keys()].filter((it) => layer.get(it) === type);

    for (let count = below(3); count > 0; count--) {
      const name = pick([...image.keys()].filter((it) => !layer.has(it)));
      if (name === undefined) break;
      const isOpaque = image.get(name) === "5" && below(2) === 0;
      const path = isOpaque ? `${name}/.wh..wh..opq` : name.replace(/[^/]+$/, ".wh.$&");
      addParents(path);
      members.push({ name: "x", pax: { path } });
      remove(`${name}/`);
      if (isOpaque) for (const map of [image, layer]) map.set(name, "5");
    }
    for (let count = below(14); count > 0; count--) {
      const name = Array.from({ length: 1 + below(3) }, () => pick(NAMES)).join("/");
      addParents(name);
      const type = pick([..."00012256"]);
      const target = pick(own("0").filter((it) => !`${it}/`.startsWith(`${name}/`)));
      if (type === "2")
        add(name, type, { link: pick([outside, `${outside}/kept`, "../../..", "b"]) });
      else if (type !== "1") add(name, type);
      else add(name, target ? type : "0", { link: target });
    }
    const folder = pick(own("5"));
    if (folder !== undefined) {
      add(`via${index}`, "2", { link: pick(["", "/", "../"]) + folder });
      if (image.has(`${folder}/a`) && !layer.has(`${folder}/a`)) {
        members.push({ name: `via${index}/.wh.a` });
        remove(`${folder}/a/`);
      }
      add(`${folder}/through`, "0", { spelled: `via${index}/through` });
    }
    const whole = tarOf(members);
    const padding = -(members.at(-1)?.content?.length ?? 0) & 511;
    const ended = whole.subarray(0, whole.length - pick([0, 512, 1_024, 1_024 + padding]));
    return below(5) === 0 ? Buffer.concat([whole, Buffer.alloc(pick([1, 9_000]))]) : ended;
  });
}
