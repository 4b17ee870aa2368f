/** What a container's spec says about its image. No Node types: the pure core imports it. */
import type { ImageOverrides } from "../../../worker/protocol/docker/image-overrides.ts";
import type { Result } from "../../../worker/std/result.ts";

/** An OCI or Docker image. */
export interface ImageSpec {
  /** `[registry/]path[:tag][@digest]`, as Docker reads it. */
  readonly name: string;
  /** If false, a stored copy is used only after the registry confirms that it is current. */
  readonly cached: boolean;
  /** The task's registry credentials: JSON as `docker login` writes it. */
  readonly credentials?: string;
  /** The working directory if the image has none. Default: the sandbox. */
  readonly defaultDirectory?: string;
  /** Set for an image that the cluster stores. */
  readonly blobs?: RoleBlobs;
  /** Set if the container is to behave as it would in Docker. */
  readonly overrides?: ImageOverrides;
}

/** The programs with which an agent starts images. */
export interface OciRuntime {
  readonly name: "crun" | "runc";
  readonly path: string;
  /** See `supervisor/waiter.ts`. */
  readonly perl: string;
  /** For Docker's `init`. Without it, such a container gets the waiter's. */
  readonly init?: string;
}

export interface StopSignal {
  /** Like "SIGQUIT". Default: SIGTERM. */
  readonly name?: string;
  /** As in Docker, the main program stops its own children. */
  readonly sparesChildren?: boolean;
  /** Only the command's own process gets it, even if that is a shell. */
  readonly isMainOnly?: boolean;
}

declare global {
  /** The pure core is compiled without the platform's types. */
  interface AbortSignal {
    readonly aborted: boolean;
  }
}

/** The images and files that the cluster stores for a task's role. */
export interface RoleBlobs {
  readonly role: string;
  /** Verifies the digest after the last `write`. The error is a clause. */
  download(
    digest: string,
    write: (part: Uint8Array) => Promise<void>,
    signal: AbortSignal,
  ): Promise<Result<void, string>>;
}

/** How a container mounts a part of a shared volume: see `volume-parts.ts`. */
export interface VolumePart {
  /** What is mounted, relative to the volume. Empty: all of it. */
  readonly subPath: string;
  /** It is not filled from the image. */
  readonly noCopy: boolean;
  /** The project archive in the sandbox with which it is updated first. */
  readonly archive?:
    | { readonly name: string; readonly version: string; readonly isSeeded?: boolean }
    | undefined;
  /** As in `AgentFolder.fill`. */
  readonly scratch: string;
  readonly staged: string;
}
