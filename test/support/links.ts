/** The relative links of Markdown pages. Paths are named from `root`. */
import { existsSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";

export interface Link {
  readonly page: string;
  /** The file or directory that the link leads to. */
  readonly target: string;
  readonly anchor: string | undefined;
}

function proseOf(root: string, page: string): string {
  return readFileSync(join(root, page), "utf8").replace(/^ *```.*?^ *```$/gms, "");
}

export function linksOf(root: string, page: string): Link[] {
  const links = proseOf(root, page)
    .replace(/`[^`\n]*`/g, "")
    .matchAll(/\]\(([^):#]*)(?:#([^)]*))?\)/g);
  return [...links].map(([, path, anchor]) => ({
    page,
    target: path ? join(dirname(page), path) : page,
    anchor,
  }));
}

/** The anchors that GitHub gives the page's headings; it numbers those that repeat. */
function anchorsOf(root: string, page: string): string[] {
  const slugs = [...proseOf(root, page).matchAll(/^#+ (.+)$/gm)].map(([, heading = ""]) =>
    heading
      .replace(/\]\([^)]*\)/g, "")
      .toLowerCase()
      .replace(/[^\p{L}\p{N}_ -]/gu, "")
      .replaceAll(" ", "-"),
  );
  return slugs.map((slug, index) => {
    const before = slugs.slice(0, index).filter((other) => other === slug).length;
    return before === 0 ? slug : `${slug}-${before}`;
  });
}

/** The links that lead to no file, or to no heading of a page. */
export function brokenLinks(root: string, pages: readonly string[]): string[] {
  const anchors = new Map<string, readonly string[]>();
  const isBroken = ({ target, anchor }: Link): boolean => {
    if (!existsSync(join(root, target))) return true;
    if (anchor === undefined || !target.endsWith(".md")) return false;
    if (!anchors.has(target)) anchors.set(target, anchorsOf(root, target));
    return !anchors.get(target)?.includes(anchor);
  };
  return pages
    .flatMap((page) => linksOf(root, page))
    .filter(isBroken)
    .map(({ page, target, anchor }) => `${page}: ${target}${anchor ? `#${anchor}` : ""}`);
}
