# Runs .ci/run for each pull request, and after it is merged.
name: test
on:
  pull_request:
  push: {branches: [main]}
permissions: {contents: read}
concurrency:
  group: test-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}
jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
        with: {persist-credentials: false}
      - uses: ./.github/actions/on-debian
        with: {command: .ci/run, saves-cache: "true"}
      - uses: actions/upload-artifact@v4
        if: failure()
        with: {name: reports, path: .build/reports, include-hidden-files: true}
