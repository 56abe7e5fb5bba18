"""Three queues that deliver each message at least once. The environment variable QUEUE chooses one."""

import os
import sys
from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from typing import Any, Protocol

import redis

NAME = "orders"
CONSUMER = f"worker-{os.environ.get('PROCESS')}"

server = redis.Redis.from_url(os.environ.get("QUEUE_URL", os.environ["REDIS_URL"]))


@dataclass
class Message:
    user: str
    acknowledge: Callable[[], object]


class Queue(Protocol):
    def publish(self, user: str) -> None:
        """Returns once the server has the message."""

    def pending(self) -> Iterator[Message]:
        """Yields the messages that this consumer has received earlier, and has not acknowledged."""

    def consume(self) -> Iterator[Message]:
        """Yields new messages for ever."""


class RabbitMq:
    def __init__(self) -> None:
        import pika

        self.connect = partial(pika.BlockingConnection, pika.URLParameters(os.environ["AMQP_URL"]))
        self.persistent = pika.BasicProperties(delivery_mode=pika.DeliveryMode.Persistent)

    def publish(self, user: str) -> None:
        with self.connect() as connection:
            channel = connection.channel()
            channel.confirm_delivery()
            channel.basic_publish("", NAME, user, self.persistent, mandatory=True)

    def pending(self) -> Iterator[Message]:
        """The broker requeues them when their connection closes."""
        yield from ()

    def consume(self) -> Iterator[Message]:
        with self.connect() as connection:
            channel = connection.channel()
            channel.queue_declare(NAME, durable=True)
            channel.basic_qos(prefetch_count=1)
            for delivery, _, body in channel.consume(NAME):
                yield Message(body.decode(), partial(channel.basic_ack, delivery.delivery_tag))


class RedisStream:
    def __init__(self) -> None:
        with suppress(redis.ResponseError):
            server.xgroup_create(NAME, "shop", "0", mkstream=True)

    def publish(self, user: str) -> None:
        server.xadd(NAME, {"user": user})

    def pending(self) -> Iterator[Message]:
        yield from self.read("0")

    def consume(self) -> Iterator[Message]:
        while True:
            yield from self.read(">", count=1, block=2000)

    def read(self, after: str, **options: Any) -> Iterator[Message]:
        for _, entries in server.xreadgroup("shop", CONSUMER, {NAME: after}, **options):
            for entry, fields in entries:
                yield Message(fields[b"user"].decode(), partial(server.xack, NAME, "shop", entry))


class RedisList:
    """Each consumer moves its message to a list of its own, and removes it from there when it is done."""

    def publish(self, user: str) -> None:
        server.rpush(NAME, user)

    def pending(self) -> Iterator[Message]:
        yield from map(self.message, server.lrange(CONSUMER, 0, -1))

    def consume(self) -> Iterator[Message]:
        while True:
            if user := server.blmove(NAME, CONSUMER, 2):
                yield self.message(user)

    def message(self, user: bytes) -> Message:
        return Message(user.decode(), partial(server.lrem, CONSUMER, 1, user))


QUEUES: dict[str, Callable[[], Queue]] = {"rabbitmq": RabbitMq, "stream": RedisStream, "list": RedisList}
if (kind := os.environ.get("QUEUE", "rabbitmq")) not in QUEUES:
    sys.exit(f"QUEUE must be one of: {', '.join(QUEUES)}")
orders = QUEUES[kind]()
