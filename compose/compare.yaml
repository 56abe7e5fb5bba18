# Compares the strategies in a container, and leaves the report under run/. See docs/getting-started.md.
#   docker compose -f compose/compare.yaml run --build --rm flashlock compare
name: flashlock-compare

services:
  flashlock:
    build: {context: .., target: compare}
    # Killed servers leave orphans, which process 1 must reap.
    init: true
    volumes: [..:/work]
