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
      image: rust:1.95-bookworm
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
          node-version: 20
      # Without Go and Maven, the linters would skip the examples in those languages.
      - uses: actions/setup-go@v5
        with:
          go-version-file: examples/adapters/go/go.mod
          cache: false
      - run: .ci/prepare default-jdk-headless maven
      - run: .ci/run
