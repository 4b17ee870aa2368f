/**
 * With `--require`, a command sends itself SIGNAL as soon as it has printed SIGNAL_AFTER. A signal
 * from the test could arrive after the command has finished.
 */
const fs = require("node:fs");

const { writeSync } = fs;
let isSent = false;
fs.writeSync = (descriptor, data, ...rest) => {
  const written = writeSync(descriptor, data, ...rest);
  if (!isSent && descriptor <= 2 && Buffer.from(data).includes(process.env.SIGNAL_AFTER)) {
    isSent = true;
    process.kill(process.pid, process.env.SIGNAL);
  }
  return written;
};
require("node:module").syncBuiltinESMExports();
