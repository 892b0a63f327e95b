// Two programs for a trial: an API that is out of stock, and a shop that calls it, prints its argument and fails.
"use strict";

const http = require("node:http");

const [role, lastWords] = process.argv.slice(2);
const address = { host: "127.0.0.1", port: 8080 };

if (role === "api") {
  http.createServer((_, response) => setTimeout(() => response.writeHead(503).end(), 1000)).listen(address);
} else {
  http.get({ ...address, path: "/stock" }, () => {
    console.error(lastWords);
    process.exit(1);
  });
}
