# The merge gate. Its shards together run the same checks and tests as .ci/run.
name: Test

on:
  pull_request:
  merge_group:
  push:
    branches: [main]
  workflow_call:

permissions:
  contents: read

concurrency:
  group: test-${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  shard:
    strategy:
      fail-fast: false
      matrix:
        shard: [1, 2, 3, 4]
    uses: ./.github/workflows/run.yml
    with:
      command: bash test/run.sh --all --shard ${{ matrix.shard }}/4
      minutes: 45

  # The one status to require in the branch's protection. A skipped job would count as passed, so this job always runs.
  passed:
    if: always()
    needs: shard
    runs-on: ubuntu-24.04
    steps:
      - env:
          RESULT: ${{ needs.shard.result }}
        run: test "$RESULT" = success
