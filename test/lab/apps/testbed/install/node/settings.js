// Run-time settings, which README.md documents. The events write them to a file, because reading a file
// is not instrumented.
const fs = require("node:fs");

const path = `/srv/data/${process.env.HOST}.json`;
const deployed = JSON.parse(process.env.SETTINGS ?? "{}");

module.exports = () => {
  const text = fs.existsSync(path) ? fs.readFileSync(path, "utf8") : "";
  return { ...deployed, ...JSON.parse(text || "{}") };
};
