/** The types that the agent's core uses too, so this file must not import Node's. */

/** A failed file operation. `value`: the text that was being written. */
export interface FileError {
  readonly code: "FILE_FAILED";
  readonly operation: string;
  readonly path: string;
  readonly value?: string;
  /** Like "EACCES". */
  readonly errno: string;
}

export interface Account {
  readonly userId: number;
  readonly groupId: number;
  /** Default: those in the host's /etc/group. */
  readonly supplementaryGroupIds?: readonly number[];
}
