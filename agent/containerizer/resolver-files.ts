/** The files that replace a container's name resolution files. They are rewritten in place. */
export interface ResolverFiles {
  /** Absolute. Only this container's. */
  readonly directory: string;
  /** Each file in `directory` replaces the one in /etc. The first is resolv.conf. */
  readonly names: readonly string[];
  /** What resolv.conf lists, for a runtime that must write that file itself. */
  readonly servers: readonly string[];
  readonly search: readonly string[];
}
