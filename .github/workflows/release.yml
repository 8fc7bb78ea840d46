# Makes a release for both architectures and joins them. It publishes nothing: see docs/internals/releasing.md.
name: release
on:
  push: {tags: ["v*"]}
  workflow_dispatch:
permissions: {contents: read}
env:
  # Empty for a branch, whose run is a rehearsal: it is signed with the key for tests.
  TAG: ${{ github.ref_type == 'tag' && github.ref_name || '' }}
jobs:
  # The key is only in the jobs that run no code of other packages.
  check:
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v4
      - name: Check the tag and the key
        if: github.ref_type == 'tag'
        env: {KEY: "${{ secrets.STARLING_RELEASE_KEY }}"}
        run: |
          if [ -n "$KEY" ]; then
            install -m 600 /dev/null "$RUNNER_TEMP/key"
            printf '%s\n' "$KEY" >"$RUNNER_TEMP/key"
            export STARLING_RELEASE_KEY=$RUNNER_TEMP/key
          fi
          deploy/release --check --tag "$TAG"
  resolve:
    needs: check
    runs-on: ubuntu-24.04
    container: {image: "swift:6.3-bookworm"}
    steps:
      - uses: actions/checkout@v4
      - run: swift package resolve
      - uses: actions/upload-artifact@v4
        with: {name: resolved, path: Package.resolved, if-no-files-found: error}
  build:
    needs: resolve
    strategy:
      matrix:
        include:
          - {architecture: amd64, runner: ubuntu-24.04}
          - {architecture: arm64, runner: ubuntu-24.04-arm}
    runs-on: ${{ matrix.runner }}
    # The programs run on the C library that they were linked with, and on later ones.
    container: {image: "swift:6.3-bookworm", options: --privileged}
    steps:
      # Static programs carry this container's libraries, so these get Debian's fixes first.
      - run: apt-get update && apt-get upgrade -y && apt-get install -y git
        env: {DEBIAN_FRONTEND: noninteractive}
      - uses: actions/checkout@v4
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/download-artifact@v4
        with: {name: resolved}
      - run: deploy/release --part --out release
      - uses: actions/upload-artifact@v4
        with: {name: "${{ matrix.architecture }}", path: release, if-no-files-found: error}
  join:
    needs: build
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v4
      - uses: actions/download-artifact@v4
        with: {path: parts}
      - name: Join and sign
        env: {KEY: "${{ github.ref_type == 'tag' && secrets.STARLING_RELEASE_KEY || '' }}"}
        run: |
          if [ -n "$KEY" ]; then
            install -m 600 /dev/null "$RUNNER_TEMP/key"
            printf '%s\n' "$KEY" >"$RUNNER_TEMP/key"
            export STARLING_RELEASE_KEY=$RUNNER_TEMP/key
          fi
          deploy/release --join parts/amd64 parts/arm64 --out release ${TAG:+--tag "$TAG"}
      - uses: actions/upload-artifact@v4
        with: {name: release, path: release, if-no-files-found: error}
