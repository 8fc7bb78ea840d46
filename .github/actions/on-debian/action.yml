name: on Debian 12
description: Runs a command of the checkout in a container that can run the lab's clusters.
inputs:
  command: {description: A line for the shell., required: true}
  saves-cache: {description: Whether to save the build cache. Set it if the command builds all dependencies., default: "false"}
runs:
  using: composite
  steps:
    - uses: mamba-org/setup-micromamba@v2
      with: {init-shell: none, micromamba-binary-path: "${{ runner.temp }}/micromamba"}
    # deploy/build keys its entries by toolchain, flags and resolved versions. A saved cache never changes, so one
    # for each week follows new releases of the dependencies.
    - id: week
      shell: bash
      run: echo "number=$(date +%G-%V)" >>"$GITHUB_OUTPUT"
    - id: cache
      uses: actions/cache/restore@v4
      with:
        path: ~/.cache/starling
        key: build-${{ runner.arch }}-${{ hashFiles('Package.swift', 'deploy/build*') }}-${{ steps.week.outputs.number }}
        restore-keys: build-${{ runner.arch }}-
    # Nodes need the machine's cgroups, and disks that are not on the container's overlayfs.
    - shell: bash
      env: {COMMAND: "${{ inputs.command }}"}
      run: |
        sudo modprobe --all br_netfilter overlay tun vxlan
        # The cache belongs to root in the container, and to the runner's user when it is saved.
        mkdir -p ~/.cache/starling && sudo chown -R 0:0 ~/.cache/starling
        trap 'sudo chown -R "$(id -u):$(id -g)" ~/.cache/starling' EXIT
        docker run --rm --init --privileged --cgroupns=host --volume /var/tmp \
          --volume "$RUNNER_TEMP/micromamba:/usr/local/bin/micromamba:ro" \
          --volume "$HOME/.cache/starling:/root/.cache/starling" \
          --volume "$PWD:/starling" --workdir /starling swift:6.3-bookworm \
          sh -c "git config --global --add safe.directory /starling &&
            git config --global --add safe.directory /starling/.git && $COMMAND"
    - if: ${{ success() && inputs.saves-cache == 'true' && steps.cache.outputs.cache-hit != 'true' }}
      uses: actions/cache/save@v4
      with:
        path: ~/.cache/starling
        key: ${{ steps.cache.outputs.cache-primary-key }}
