FROM rust:1.100-bookworm AS build
WORKDIR /src
COPY . .
RUN --mount=type=cache,target=/usr/local/cargo/registry \
    --mount=type=cache,target=/src/target \
    cargo build --release --locked && cp target/release/flashlock /flashlock

# flashlock with the servers that it compares, for compose/compare.yaml. tests/dist/container.sh runs these steps.
FROM debian:trixie-slim AS compare
RUN apt-get update && \
    DEBIAN_FRONTEND=noninteractive apt-get install --yes --no-install-recommends \
        ca-certificates curl default-jre-headless etcd-server libslf4j-java libzookeeper-java \
        mariadb-server postgresql redis-server && \
    rm -rf /var/lib/apt/lists/*
COPY --from=build /flashlock /usr/local/bin/flashlock
# The measured servers write to a volume, because a directory shared with the host would distort fsync.
ENV TMPDIR=/var/tmp
VOLUME /var/tmp
WORKDIR /work
ENTRYPOINT ["flashlock"]
CMD ["compare"]

# The service. It is the last stage, and so the default.
FROM debian:trixie-slim
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/
COPY --from=build /flashlock /usr/local/bin/flashlock
# Mount a volume here to use SQLite.
RUN install -d -o 65532 -g 65532 /var/lib/flashlock
WORKDIR /var/lib/flashlock
USER 65532:65532
ENV FLASHLOCK_LISTEN=0.0.0.0:8080
# An empty URL is an error. The default, an SQLite file, would be lost with the container.
ENV FLASHLOCK_DATABASE_URL=
EXPOSE 8080
ENTRYPOINT ["flashlock"]
CMD ["serve"]
