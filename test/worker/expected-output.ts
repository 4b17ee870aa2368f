/**
 * Drops the messages that passing runs in workerd print. Anything else still shows.
 *
 * The pool starts workerd with --verbose and writes each message straight to the streams of
 * vitest's main process. It has no option for either, so the filter wraps those streams.
 */

/** Excludes vitest's report of a failure, which may quote the same errors. */
const SOURCE = /^(?:\{"time":|uncaught exception;|exception = |Using secrets |Sourcemap for )/;

const EXPECTED: readonly RegExp[] = [
  // Starting up. oauth4webapi is published without the sources that its map names.
  /^Using secrets defined in \.dev\.vars\n$/,
  /^Sourcemap for ".*\/oauth4webapi\/.*" points to missing source files\n$/,
  /^\{.*"message":"RIMROCK_OPEN=yes: authentication is disabled/,
  // A test cancels a stream, and the pool closes its own socket after each file.
  /^exception = \S+ disconnected: (?:PumpToReader was destroyed|WebSocket peer disconnected)/,
  // An object was still working when a test ended it or deleted its storage.
  /Application called (?:delete|abort)AllDurableObjects/,
  /could not reload the stored state: Error: no such table: log:/,
  /this relay was replaced by a newer instance/,
  // Faults that tests inject, and calls that they expect to fail.
  /this transaction was told to fail|jsg\.Error: evicted|this object's cluster is deleted/,
  /RPC receiver does not implement "(?:start|serve|isStarted|socketMessage|socketClosed)"/,
  /"level":"warn","message":"Agent \S+ disconnected or restarted before it responded/,
];

/** The master logs the input of a failed turn after its error, so both show or neither does. */
const TURN_INPUT = /^\{"time":.*"message":"\{\\"turn\\":/;

export function dropExpectedOutput(): void {
  for (const stream of [process.stdout, process.stderr]) {
    let isExpected = false;
    stream.write = new Proxy(stream.write, {
      apply(write, self, [chunk, ...rest]) {
        const text = String(chunk);
        if (!TURN_INPUT.test(text))
          isExpected = SOURCE.test(text) && EXPECTED.some((line) => line.test(text));
        // An empty write still calls its callback.
        return Reflect.apply(write, self, [isExpected ? "" : chunk, ...rest]);
      },
    });
  }
}
