/** The field `build`, which only the CLI reads. */

type Pairs = Readonly<Record<string, string | number | boolean>>;

/** The options of `docker build`. Paths are relative to the definition file. */
export interface Build {
  /** A folder or a Git URL. Default: the definition's folder. */
  readonly context?: string;
  /** Relative to `context`. Default: `Dockerfile`. */
  readonly dockerfile?: string;
  /** The text of a Dockerfile. */
  readonly dockerfileInline?: string;
  /** Values for the Dockerfile's `ARG`s. */
  readonly args?: Pairs;
  /** The stage to build. Default: the last. */
  readonly target?: string;
  /** Such as `linux/arm64`. Default: that of most agents. */
  readonly platform?: string;
  /** As `--label`. */
  readonly labels?: Pairs;
  /** As `--build-context`. */
  readonly additionalContexts?: Pairs;
  /** As `--network`. */
  readonly network?: string;
  /** As `--shm-size`. */
  readonly shmSize?: string | number;
  /** As `--secret`, such as `id=npmrc,src=.npmrc`. */
  readonly secrets?: readonly string[];
  /** As `--ssh`. */
  readonly ssh?: readonly string[];
  /** As `--add-host`. */
  readonly extraHosts?: readonly string[];
  /** As `--cache-from`. */
  readonly cacheFrom?: readonly string[];
  /** As `--cache-to`. */
  readonly cacheTo?: readonly string[];
  /** Names for the image in the local Docker. */
  readonly tags?: readonly string[];
  /** As `--ulimit`. */
  readonly ulimits?: readonly string[];
  /** As `--allow`. */
  readonly entitlements?: readonly string[];
  /** As `--no-cache`. */
  readonly noCache?: boolean;
  /** As `--pull`. */
  readonly pull?: boolean;
}
