// Sets up node-redlock for its adapter.

import { URL } from "node:url";
import { Cluster, Redis } from "ioredis";
import Redlock from "redlock";

/** @param {string} url */
function addressOf(url) {
  const { hostname, port } = new URL(url);
  return { host: hostname, port: Number(port) };
}

/**
 * Uses each independent server, a Cluster, or the one master that the sentinels name.
 * @param {string} backend
 * @param {string[]} servers
 */
export function connect(backend, servers) {
  if (backend === "redis-sentinel") {
    return new Redlock([new Redis({ name: "flashlock", sentinels: servers.map(addressOf) })]);
  }
  if (backend === "redis-cluster") {
    return new Redlock([new Cluster(servers.map(addressOf))]);
  }
  return new Redlock(servers.map((url) => new Redis(url)));
}
