/** After an import, jobs start no run for this long, so that agents can report their tasks. */
export const IMPORT_WAIT_MS = 90_000;
