/**
 * Which test files a change affects, closest first. Imports alone cannot tell: through the test
 * cluster, most tests import most sources. So shared words and Git's history count too.
 */
import { basename, dirname, join } from "node:path";

export interface Checkout {
  /** The text of each module, by its path. */
  readonly modules: ReadonlyMap<string, string>;
  /** The paths that each recent commit changed. */
  readonly commits: readonly ReadonlySet<string>[];
}

/** Not `import type`: only the compiler can notice such a change. */
const IMPORT =
  /(?:^(?:import|export) (?!type )[^;]*?from |\bimport[ (]\s*|\bnew URL\(\s*)"(\.[^"]+)"/gm;
/** These read the sources and the docs instead of importing them. */
const LAYOUT_TEST = /^test\/[^/]+\.test\.ts$/;
const LAYOUT_PLACE = 5;

const isTest = (path: string): boolean => /^test\/.*\.test\.ts$/.test(path);
const sum = (numbers: number[]): number => numbers.reduce((a, b) => a + b, 0);

export function closestTests(checkout: Checkout, changed: readonly string[]): string[] {
  const tests = [...checkout.modules.keys()].filter(isTest);
  const importers = new Map<string, string[]>();
  for (const [path, text] of checkout.modules) {
    for (const [, specifier = ""] of text.matchAll(IMPORT)) {
      const target = join(dirname(path), specifier);
      importers.set(target, [...(importers.get(target) ?? []), path]);
    }
  }
  const similarity = similarityTo(checkout.modules, tests);
  // Each changed file gets its closest test before any gets its second.
  const best = new Map(tests.filter((it) => LAYOUT_TEST.test(it)).map((it) => [it, LAYOUT_PLACE]));
  for (const path of changed) {
    const ranked = isTest(path)
      ? [path]
      : rank(checkout, path, distances(importers, path), similarity(path));
    for (const [place, test] of ranked.entries())
      best.set(test, Math.min(place, best.get(test) ?? place));
  }
  return tests
    .filter((test) => best.has(test))
    .sort((a, b) => (best.get(a) ?? 0) - (best.get(b) ?? 0));
}

/** The length of the shortest chain of imports from each module to `path`. */
function distances(importers: ReadonlyMap<string, string[]>, path: string): Map<string, number> {
  const found = new Map([[path, 0]]);
  // A map's iterator also visits the entries that are added meanwhile.
  for (const [module, distance] of found) {
    for (const importer of importers.get(module) ?? [])
      if (!found.has(importer)) found.set(importer, distance + 1);
  }
  return found;
}

/** The cosine similarity of a file's words to each test's, with TF-IDF weights. */
function similarityTo(modules: Checkout["modules"], tests: readonly string[]) {
  const countWords = (path: string): Map<string, number> => {
    // A word of the path says as much as many in the text.
    const text = `${path} `.repeat(20) + (modules.get(path) ?? "");
    const counts = new Map<string, number>();
    for (const match of text.match(/[A-Za-z][a-z]{2,}/g) ?? []) {
      const stem = match.slice(0, 6).toLowerCase().replace(/s$/, "");
      counts.set(stem, (counts.get(stem) ?? 0) + 1);
    }
    return counts;
  };
  const counted = tests.map((test) => [test, countWords(test)] as const);
  const users = new Map<string, number>();
  for (const [, counts] of counted)
    for (const word of counts.keys()) users.set(word, (users.get(word) ?? 0) + 1);
  const weigh = (counts: Map<string, number>): Map<string, number> => {
    const rarity = (word: string) =>
      Math.log((tests.length + 1) / (users.get(word) ?? tests.length));
    const weights = [...counts].map(([word, n]) => [word, Math.log1p(n) * rarity(word)] as const);
    const length = Math.hypot(...weights.map(([, weight]) => weight));
    return new Map(weights.map(([word, weight]) => [word, weight / length]));
  };
  const vectors = counted.map(([test, counts]) => [test, weigh(counts)] as const);
  return (path: string): [test: string, similarity: number][] => {
    const own = [...weigh(countWords(path))];
    return vectors.map(([test, it]) => [
      test,
      sum(own.map(([word, n]) => n * (it.get(word) ?? 0))),
    ]);
  };
}

function rank(
  { modules, commits }: Checkout,
  path: string,
  distance: ReadonlyMap<string, number>,
  similarities: readonly [test: string, similarity: number][],
): string[] {
  const own = commits.filter((paths) => paths.has(path)).slice(0, 20);
  // A test may also read the file, as it does a scenario or a page of the docs.
  const mayRead = (test: string): boolean =>
    !modules.has(path) &&
    !LAYOUT_TEST.test(test) &&
    (path.startsWith(`${dirname(test)}/`) ||
      path.startsWith(`${basename(dirname(test))}/`) ||
      modules.get(test)?.includes(basename(path)) === true);
  return similarities
    .flatMap(([test, similarity]) => {
      const steps = mayRead(test) ? 1 : (distance.get(test) ?? Number.POSITIVE_INFINITY);
      // This also finds tests that start the code as a program. A large commit says little.
      const history = sum(own.map((paths) => (paths.has(test) ? 1 / paths.size : 0)));
      if (history === 0 && !Number.isFinite(steps)) return [];
      return { test, score: 1 / steps + history + 5 * similarity };
    })
    .sort((a, b) => b.score - a.score)
    .map(({ test }) => test);
}
