/** Reads JSON from a path of the cluster. */
export type Get = <Answer extends object>(path: string, parameters?: object) => Promise<Answer>;
