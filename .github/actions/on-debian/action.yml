name: on Debian 12
description: Runs a command of the checkout in a container that can run the lab's clusters.
inputs:
  command: {description: A line for the shell., required: true}
runs:
  using: composite
  steps:
    - uses: mamba-org/setup-micromamba@v2
      with: {init-shell: none, micromamba-binary-path: "${{ runner.temp }}/micromamba"}
    # Nodes need the machine's cgroups, and disks that are not on the container's overlayfs.
    - shell: bash
      env: {COMMAND: "${{ inputs.command }}"}
      run: |
        sudo modprobe --all br_netfilter overlay tun vxlan
        docker run --rm --init --privileged --cgroupns=host --volume /var/tmp \
          --volume "$RUNNER_TEMP/micromamba:/usr/local/bin/micromamba:ro" \
          --volume "$PWD:/starling" --workdir /starling swift:6.3-bookworm \
          sh -c "git config --global --add safe.directory /starling &&
            git config --global --add safe.directory /starling/.git && $COMMAND"
