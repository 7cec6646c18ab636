# Load, crash and mutation tests, further seeds, older releases, and other versions of clients and peers. They take too
# long for every push.
name: Long tests

on:
  schedule:
    - cron: '17 2 * * 1'
  workflow_dispatch:

permissions:
  contents: read

jobs:
  test:
    name: ${{ matrix.group }}
    strategy:
      fail-fast: false
      matrix:
        # test/README.md describes the groups.
        group:
          - release
          - recording
          - workers
          - simulation
          - throttling
          - handlers
          - email
          - webhooks
          - operations
          - cost
          - upgrades
          - application
          - mutants
    runs-on: ubuntu-latest
    # .ci/install installs Debian packages.
    container: node:22-bookworm
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v5
        with:
          # Tests run earlier releases from the history.
          fetch-depth: 0
      # In a container the checkout belongs to another user, and git would refuse to read it.
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: .ci/install postfix redis-server
      - run: npm ci
      - run: npm run build
      - run: TEST_PRISMA_DOWNLOAD=1 npm run test:long -- ${{ matrix.group }}
      - name: Handlers with claims instead of recorded leases
        if: ${{ !cancelled() && matrix.group == 'handlers' }}
        run: TEST_LEASES=off npx jest test/handlers
      - name: Time of each test file
        if: always()
        run: cat .data/test-times.tsv || true

  # Its own job, so that a new release of another package and a fault of ours don't hide each other.
  newest:
    name: Newest clients and peers
    runs-on: ubuntu-latest
    # New releases drop old versions of Node first.
    container: node:24-bookworm
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v5
        with:
          # Tests run earlier releases from the history.
          fetch-depth: 0
      # In a container the checkout belongs to another user, and git would refuse to read it.
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: .ci/install
      - run: npm ci
      - run: npm run test:newest
