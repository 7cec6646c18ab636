# Publishes a version when its tag, such as v1.0.0, is pushed. .github/RELEASING.md lists what to set up once.
name: Publish

on:
  push:
    tags: ['v*']

permissions: {}

jobs:
  check:
    runs-on: ubuntu-latest
    # .ci/run installs Debian packages.
    container: node:24-bookworm
    timeout-minutes: 120
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@v5
        with:
          # Tests run earlier releases from the history.
          fetch-depth: 0
          persist-credentials: false
      - name: Check that the tag is the version of package.json
        run: |
          test "$GITHUB_REF_NAME" = "v$(node -p "require('./package.json').version")"
      # In a container the checkout belongs to another user, and git would refuse to read it.
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: npm run release:check
      - uses: actions/upload-artifact@v6
        with:
          name: package
          path: .data/release
          include-hidden-files: true
          if-no-files-found: error

  # The tests install and run packages that no lock file pins, so they must never hold the right to publish. This job
  # has no checkout, and runs only npm.
  publish:
    needs: check
    runs-on: ubuntu-latest
    # Node 24 has an npm that can log in without a token.
    container: node:24-bookworm
    timeout-minutes: 10
    permissions:
      # For provenance, and to log in to npm.
      id-token: write
    steps:
      - uses: actions/download-artifact@v7
        with:
          name: package
      - name: Publish the tested tarball, a release candidate as "next" and a fix for an older line as "previous"
        shell: bash
        run: |
          version=${GITHUB_REF_NAME#v}
          if [[ $(npm view "nest-deliveries@$version" version 2>/dev/null) == "$version" ]]; then
            echo "Version $version is on npm already, as the first version is when its tag is pushed."
            exit 0
          fi
          latest=$(npm view nest-deliveries dist-tags.latest)
          newest=$(printf '%s\n' "${latest%%-*}" "$version" | sort --version-sort | tail -n 1)
          if [[ $version == *-* ]]; then tag=next; elif [[ $version == "$newest" ]]; then tag=latest; else tag=previous; fi
          npm publish "./nest-deliveries-$version.tgz" --ignore-scripts --provenance --tag "$tag"
