import { Directory } from "../../../worker/directory/directory.ts";
import { directoryPort } from "../../../worker/objects/stubs.ts";
import type { DirectoryPort } from "../../../worker/ports/ports.ts";
import { memoryValues } from "./values.ts";

/** The production directory of clusters, in memory. */
export function memoryDirectory(onCall = () => {}): DirectoryPort {
  const directory = new Directory(memoryValues());
  return directoryPort(() => {
    onCall();
    // The port awaits each result, as it would that of a stub.
    return directory as unknown as DirectoryPort;
  });
}
