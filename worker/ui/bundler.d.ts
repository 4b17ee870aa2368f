/** What the bundler supplies. */

/** The address of the bundled `client/stream-worker.ts`. */
declare const STREAM_WORKER: string;

declare module "*.css";
