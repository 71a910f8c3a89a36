// End-to-end tests. Each file has its own cluster, and `../run.sh` runs most files three at a time.
import { clientPath } from '../support/docker-clients.ts';
import { observeRun } from '../support/tally.ts';

/** The slowest files start first, so that the run does not end with one of them alone. */
const SLOW = /\/(package|upgrade|migrate|site|cluster-flags)\.test\.ts$/;

export default {
  extensions: ['ts'],
  files: ['test/e2e/**/*.test.ts'],
  concurrency: 1,
  sortTestFiles: (a, b) => SLOW.test(b) - SLOW.test(a) || a.localeCompare(b),
  timeout: '10m',
  // Nothing listens on that resolver, so test hosts cannot look up external names.
  environmentVariables: { PATH: clientPath('current'), SHOAL_LOCAL_RESOLVER: '127.0.0.1' },
  nonSemVerExperiments: { observeRunsFromConfig: true },
  observeRun,
};
