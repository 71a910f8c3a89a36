// Configures fast-check with a fixed seed, so that a newly generated case cannot fail an unrelated change.
// To search for new failures, run: SHOAL_TEST_SEED=$RANDOM SHOAL_TEST_CASES=5000 ava FILE...
import fc from 'fast-check';

fc.configureGlobal({
  seed: Number(process.env.SHOAL_TEST_SEED ?? 1),
  numRuns: Number(process.env.SHOAL_TEST_CASES ?? 100),
});

export { default } from 'fast-check';
