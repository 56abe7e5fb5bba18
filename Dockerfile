FROM rust:1.95-bookworm AS build
WORKDIR /src
COPY . .
RUN --mount=type=cache,target=/usr/local/cargo/registry \
    --mount=type=cache,target=/src/target \
    cargo build --release --locked && cp target/release/flashlock /flashlock

FROM debian:bookworm-slim
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/
COPY --from=build /flashlock /usr/local/bin/flashlock
# The default SQLite database is created in the working directory.
RUN install -d -o 65532 -g 65532 /var/lib/flashlock
WORKDIR /var/lib/flashlock
USER 65532:65532
ENV FLASHLOCK_LISTEN=0.0.0.0:8080
EXPOSE 8080
ENTRYPOINT ["flashlock"]
CMD ["serve"]
