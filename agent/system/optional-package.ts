/** Loads the large packages that `npm install --omit=optional` leaves out, for users of the SDK. */
import { createRequire } from "node:module";

interface OptionalPackages {
  readonly esbuild: typeof import("esbuild");
  /** The path of the executable. */
  readonly workerd: { readonly default: string };
}

/** Throws a message that says how to install it. `user`: what needs it, as "a local cluster". */
export function requireOptional<Name extends keyof OptionalPackages>(
  name: Name,
  user: string,
): OptionalPackages[Name] {
  const require = createRequire(import.meta.url);
  try {
    require.resolve(name);
  } catch (cause) {
    const advice =
      'run "npm install --include=optional" in your project, or reinstall a global Rimrock with that flag';
    throw new Error(`${user} needs the optional package ${name}, which is missing: ${advice}`, {
      cause,
    });
  }
  return require(name);
}
