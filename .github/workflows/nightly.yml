# Runs the seeded tests with new seeds, and the suites that are too long for the merge gate. A failure prints its seed.
name: Nightly

on:
  schedule:
    - cron: '17 2 * * *'
  workflow_dispatch:

permissions:
  contents: read

jobs:
  seeds:
    strategy:
      fail-fast: false
      matrix:
        command:
          - SHOAL_TEST_SEED=$SEED bash test/run.sh --all --quick
          - npm run sim -- --from "$SEED" --seeds 1000
          - npm run sim -- --from "$SEED" --seeds 100 --managers
          - npm run sim -- --from "$SEED" --seeds 20 --cluster
          - npm run sim -- --from "$SEED" --seeds 500 --migration
          - npm run sim -- --from "$SEED" --seeds 600 --operations
          - npm run sim:overload -- --from "$SEED" --seeds 2000
          - npm run sim:replication -- --from "$SEED" --seeds 1000
          - SHOAL_TEST_SEED=$SEED SHOAL_TEST_CASES=2000 npx ava test/manager/integrations/addresses/holders.sim.test.ts
          - npm run chaos -- --seed "$SEED" --minutes 30
          - npm run chaos -- --seed "$SEED" --minutes 30 --operations
          - npm run chores -- --from "$SEED" --seeds 30
          - npm run edits -- --from "$SEED" --seeds 40
          - npm run edits -- --mutants
          - npm run power-cuts -- --seed "$SEED"
    uses: ./.github/workflows/run.yml
    with:
      # Each run has its own thousand seeds.
      command: SEED=${{ github.run_number }}000; bash deploy/setup.sh --test; ${{ matrix.command }}
      minutes: 180

  suites:
    strategy:
      fail-fast: false
      matrix:
        script:
          ['test:nightly', 'test:differential', 'test:applications', 'test:providers', 'test:portable', 'bench:disk']
    uses: ./.github/workflows/run.yml
    with:
      command: npm run ${{ matrix.script }}
      minutes: 180
