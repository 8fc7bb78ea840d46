# Runs the parts of `deploy/test --all` side by side, every night and on request. A part fails after an hour.
name: all tests
on:
  schedule: [{cron: "17 2 * * *"}]
  workflow_dispatch:
permissions: {contents: read}
jobs:
  older-programs:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    outputs: {parts: "${{ steps.list.outputs.parts }}"}
    steps:
      - uses: actions/checkout@v4
        with: {fetch-depth: 0, persist-credentials: false}
      - id: list
        run: |
          parts=$(deploy/test --parts)
          echo "parts=$(jq -cnR '[inputs] - ["older-programs"]' <<<"$parts")" >>"$GITHUB_OUTPUT"
      - uses: actions/cache@v4
        with:
          path: .build/older-programs
          key: older-programs-${{ hashFiles('Tests/Releases/*/surface.txt') }}
      - uses: ./.github/actions/on-debian
        with: {command: deploy/older-programs}
  part:
    needs: older-programs
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix: {part: "${{ fromJSON(needs.older-programs.outputs.parts) }}"}
    steps:
      - uses: actions/checkout@v4
        with: {persist-credentials: false}
      - uses: actions/cache/restore@v4
        with:
          path: .build/older-programs
          key: older-programs-${{ hashFiles('Tests/Releases/*/surface.txt') }}
          fail-on-cache-miss: true
      - uses: ./.github/actions/on-debian
        with: {command: "deploy/test --strict --part ${{ matrix.part }}"}
      - uses: actions/upload-artifact@v4
        if: failure() || cancelled()
        with: {name: "reports-${{ matrix.part }}", path: .build/reports, include-hidden-files: true}
