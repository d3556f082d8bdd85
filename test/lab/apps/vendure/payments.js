// A simulated payment provider, which accepts every charge with a valid API key.
const { randomUUID } = require("node:crypto");
const { createServer } = require("node:http");

createServer((request, response) => {
  const isAuthorized = request.headers.authorization === "Bearer current";

  response.writeHead(isAuthorized ? 201 : 401, { "Content-Type": "application/json", Connection: "close" });
  response.end(JSON.stringify(isAuthorized ? { id: randomUUID() } : { error: "invalid API key" }));
}).listen(process.env.PORT, process.env.ADDRESS);
