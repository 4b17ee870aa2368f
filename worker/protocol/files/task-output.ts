/** What agents, the edge and clients agree on about logs, and about the tails in a bucket. */

export const outputStreams = ["stdout", "stderr"] as const;
export type OutputStream = (typeof outputStreams)[number];

/** The path of a task's sandbox in its agent's file API. `parent`: the container of its group. */
export function sandboxPath(ids: {
  readonly framework: string;
  readonly executor: string;
  readonly container?: string | undefined;
  readonly parent?: string | undefined;
}): string {
  const { framework, executor, container = "latest", parent } = ids;
  const run = parent === undefined ? container : `${parent}/containers/${container}`;
  return `/frameworks/${framework}/executors/${executor}/runs/${run}`;
}

/** The agent reports the download of an image in the task's stderr, in lines that begin so. */
export const IMAGE_NOTES = { fetching: "Fetching the image '", fetched: "Fetched the image '" };

/** The settings of the bucket, besides its secret key. */
export const OUTPUT_VARIABLES = [
  "RIMROCK_OUTPUT_BUCKET",
  "RIMROCK_OUTPUT_REGION",
  "RIMROCK_OUTPUT_TAIL",
];

/** The most files that an agent has signed with one request. */
export const OUTPUT_FILES_MAX = 64;

/** Of a principal and a user together: S3 allows an object 2 KB of metadata. */
export const OUTPUT_OWNER_BYTES = 1_024;

/** On output from the bucket: how many bytes the sandbox had before the tail. */
export const SKIPPED_HEADER = "Rimrock-Skipped-Bytes";
/** On a run's log: the number of its attempt. */
export const ATTEMPT_HEADER = "Rimrock-Attempt";

/**
 * If READ_FILE accepts this type besides JSON, the agent gives it to a JSON response when it has
 * found no `<path>.1` after reading. That saves the reader of a log a listing of the folder.
 */
export const UNROTATED_TYPE = "application/vnd.rimrock.unrotated+json";

/** The agent's own log in its file API, as in Mesos. */
export const AGENT_LOG_PATH = "/slave/log";

/** "answers 403 AccessDenied". The rest of S3's error may quote the signed request. */
export function describeBucketAnswer(status: number, body: string): string {
  const [, code = ""] = /<Code>([\w.]{1,64})<\/Code>/.exec(body) ?? [];
  return `answers ${status} ${code}`.trimEnd();
}
