# Runs one command as root in a Debian container that can start Shoal's test hosts. The other workflows call it.
name: Run

on:
  workflow_call:
    inputs:
      command:
        required: true
        type: string
      minutes:
        description: The job's time limit
        required: true
        type: number

permissions:
  contents: read

jobs:
  run:
    runs-on: ubuntu-24.04
    timeout-minutes: ${{ inputs.minutes }}
    container:
      image: debian:12
      options: --privileged --cgroupns host --init --shm-size 1g
      volumes:
        - /lib/modules:/lib/modules:ro
        # Containers' overlay file systems cannot be on the job's own overlay.
        - /tmp
        - /var/lib/shoal-local
    steps:
      # Without Git, the checkout would be an archive without history.
      - name: Install Git and npm
        run: apt-get update && apt-get install --yes --no-install-recommends ca-certificates git kmod npm
      - uses: actions/checkout@v7
        with:
          # The upgrade tests extract the earlier releases.
          fetch-depth: 0
          persist-credentials: false
      # The runner's kernel has AppArmor enabled, but a container's /sys lacks the file system through which profiles are loaded.
      - name: Mount securityfs
        run: mountpoint --quiet /sys/kernel/security || mount --types securityfs securityfs /sys/kernel/security
      - name: Run
        env:
          COMMAND: ${{ inputs.command }}
        run: |
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
          bash -e -c "$COMMAND"
