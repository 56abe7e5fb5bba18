name: Test

on:
  push:
    branches: [main]
  pull_request:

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
      options: --init --cap-add SYS_PTRACE --tmpfs /dev/shm:exec,size=6g
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: 20
      - run: .ci/prepare
      - run: .ci/run
