# Publishes a version when its tag, such as v1.0.0, is pushed. .github/RELEASING.md lists what to set up once.
name: Publish

on:
  push:
    tags: ['v*']

jobs:
  publish:
    runs-on: ubuntu-latest
    # .ci/run installs Debian packages. Node 24 has an npm that can log in without a token.
    container: node:24-bookworm
    # .ci/run takes about an hour, and the long tests over three.
    timeout-minutes: 360
    permissions:
      contents: read
      # For provenance, and to log in to npm.
      id-token: write
    steps:
      - uses: actions/checkout@v5
        with:
          # Tests run earlier releases from the history.
          fetch-depth: 0
      - name: Check that the tag is the version of package.json
        run: |
          test "$GITHUB_REF_NAME" = "v$(node -p "require('./package.json').version")"
      # In a container the checkout belongs to another user, and git would refuse to read it.
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: .ci/run
      - run: .ci/install postfix
      # `npm publish` first runs the long tests: see scripts/before-publish.mjs.
      - name: Run the long tests and publish, release candidates as "next"
        run: |
          npm publish --provenance --tag "$(node -p "require('./package.json').version.includes('-') ? 'next' : 'latest'")"
