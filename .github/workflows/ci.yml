name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

jobs:
  test:
    name: Node ${{ matrix.node }}, PostgreSQL ${{ matrix.postgresql }}, shard ${{ matrix.shard }}
    strategy:
      fail-fast: false
      matrix:
        shard: [1, 2, 3, 4]
        # The oldest and the newest supported versions.
        node: ['20.19', '26']
        include:
          - { node: '20.19', postgresql: 15 }
          - { node: '26', postgresql: 18 }
    runs-on: ubuntu-latest
    # .ci/run installs Debian packages.
    container: node:${{ matrix.node }}-bookworm
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v5
        with:
          # Tests run earlier releases from the history.
          fetch-depth: 0
      # In a container the checkout belongs to another user, and git would refuse to read it.
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - name: Install a newer PostgreSQL than Debian's, from its makers
        if: matrix.postgresql != 15
        env:
          DEBIAN_FRONTEND: noninteractive
        run: |
          apt-get update -q
          apt-get install -qy --no-install-recommends postgresql-common
          /usr/share/postgresql-common/pgdg/apt.postgresql.org.sh -y
          apt-get install -qy --no-install-recommends postgresql-${{ matrix.postgresql }}
      # Tests use the first PostgreSQL on the path.
      - run: echo /usr/lib/postgresql/${{ matrix.postgresql }}/bin >> "$GITHUB_PATH"
      - run: .ci/run ${{ matrix.shard }}/4
      - uses: actions/upload-artifact@v6
        with:
          name: coverage-${{ matrix.node }}-shard-${{ matrix.shard }}
          path: .data/coverage/shards
          include-hidden-files: true
          if-no-files-found: error
          retention-days: 1
      - name: Time of each test file
        if: always()
        run: cat .data/test-times.tsv || true

  coverage:
    name: Coverage on Node ${{ matrix.node }}
    needs: test
    strategy:
      matrix:
        node: ['20.19', '26']
    runs-on: ubuntu-latest
    # The reports have absolute paths, which are the same in every container.
    container: node:${{ matrix.node }}-bookworm
    timeout-minutes: 10
    steps:
      - uses: actions/checkout@v5
      - run: npm ci --ignore-scripts
      - uses: actions/download-artifact@v7
        with:
          pattern: coverage-${{ matrix.node }}-shard-*
          merge-multiple: true
          path: .data/coverage/shards
      - run: node scripts/check-coverage.mjs .data/coverage/shards/*
