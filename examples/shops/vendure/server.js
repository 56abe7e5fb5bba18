// Serves Vendure's shop API and admin API.
const { bootstrap } = require("@vendure/core");

bootstrap(require("./config"));
