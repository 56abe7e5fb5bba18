name: Test

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  test:
    runs-on: ubuntu-latest
    timeout-minutes: 90
    # The tests use Debian's servers, and the runner's own MySQL would conflict with MariaDB.
    container:
      image: rust:1.100-bookworm
      # Some tests create namespaces and mount file systems in them, which AppArmor's default profile denies.
      options: >-
        --init --cap-add SYS_PTRACE --cap-add SYS_ADMIN --cap-add NET_ADMIN --security-opt apparmor=unconfined
        --tmpfs /dev/shm:exec,size=6g
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: 26
      # actions/setup-python has no builds for Debian. uv takes the version from .python-version.
      - uses: astral-sh/setup-uv@v7
      - run: uv venv --seed /opt/python && echo /opt/python/bin >>"$GITHUB_PATH"
      # Without Go and Maven, the linters would skip the examples in those languages.
      - uses: actions/setup-go@v5
        with:
          go-version-file: examples/adapters/go/go.mod
          cache: false
      - uses: actions/setup-java@v5
        with:
          distribution: temurin
          java-version: 25
      - uses: stCarolas/setup-maven@v5
        with:
          maven-version: 3.10.3
      - run: .ci/prepare
      - uses: Swatinem/rust-cache@v2
      - run: .ci/run
