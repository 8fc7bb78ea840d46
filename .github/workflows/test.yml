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
        # deploy/lint reads from the history which files are new.
        with: {fetch-depth: 0, persist-credentials: false}
      - uses: mamba-org/setup-micromamba@v2
        with: {init-shell: none, micromamba-binary-path: "${{ runner.temp }}/micromamba"}
      - run: sudo modprobe --all br_netfilter overlay tun vxlan
      # Nodes need the machine's cgroups, and disks that are not on the container's overlayfs.
      - name: .ci/run on Debian 12
        run: |
          docker run --rm --init --privileged --cgroupns=host --volume /var/tmp \
            --volume "$RUNNER_TEMP/micromamba:/usr/local/bin/micromamba:ro" \
            --volume "$PWD:/starling" --workdir /starling swift:6.3-bookworm \
            sh -c 'git config --global --add safe.directory /starling && .ci/run'
      - uses: actions/upload-artifact@v4
        if: failure()
        with: {name: reports, path: .build/reports, include-hidden-files: true}
