"""Connects redis-py, with its default settings, for the adapters of its own lock and of pottery."""

from urllib.parse import urlsplit

from protocol import read_hello
from redis import Redis, RedisCluster, Sentinel
from redis.cluster import ClusterNode


def connect(servers: list[str]) -> list[Redis]:
    """Returns a client for each independent server, or one for the master that the sentinels name."""
    if read_hello()["backend"] == "redis-sentinel":
        sentinels = [(parts.hostname, parts.port) for parts in map(urlsplit, servers)]
        return [Sentinel(sentinels).master_for("flashlock")]
    return [Redis.from_url(url) for url in servers]


def connect_to_cluster(servers: list[str]) -> RedisCluster:
    """Returns a client for the Redis Cluster that has these nodes."""
    return RedisCluster(startup_nodes=[ClusterNode(parts.hostname, parts.port) for parts in map(urlsplit, servers)])
