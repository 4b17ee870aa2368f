import { join } from "node:path";
import { newFolder, ROOT, startProcess, succeed } from "../../e2e/harness.ts";

/** Builds targets of CMakeLists.txt, with warnings as errors. Returns the build folder. */
export async function buildCpp(...targets: string[]): Promise<string> {
  const folder = newFolder();
  await succeed(startProcess("cmake", ["-S", join(ROOT, "test/compat/cpp"), "-B", folder]));
  await succeed(startProcess("cmake", ["--build", folder, "--target", ...targets]));
  return folder;
}
