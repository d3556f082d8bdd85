// Run-time settings, which settings.go documents. They are read from the environment and from
// standard input because neither is instrumented.
const readline = require("node:readline");

let current = JSON.parse(process.env.SETTINGS ?? "{}");
readline.createInterface({ input: process.stdin }).on("line", (line) => {
  current = JSON.parse(line);
});

module.exports = () => current;
