/** Apart from `containerizer.ts`, so that the parts of that contract can refer to it. */
import type { Brand } from "../../worker/std/brand.ts";

/** Names one run of a container, its files and its cgroup. `containerId` validates it. */
export type ContainerId = Brand<string, "ContainerId">;
