// End-to-end tests. Each file has its own cluster, and `../run.sh` runs most files four at a time.
import { slowestFirst } from '../runner/suites.ts';
import { clientPath } from '../support/docker-clients.ts';
import { observeRun } from '../support/tally.ts';

export default {
  extensions: ['ts'],
  files: ['test/e2e/**/*.test.ts'],
  concurrency: 1,
  // Threads would share one large process, and each command that a test starts would copy its page tables.
  workerThreads: false,
  require: ['./test/runner/resolve-sources.ts'],
  sortTestFiles: slowestFirst,
  timeout: '10m',
  // Nothing listens on that resolver, so test hosts cannot look up external names.
  environmentVariables: { PATH: clientPath('current'), SHOAL_LOCAL_RESOLVER: '127.0.0.1' },
  nonSemVerExperiments: { observeRunsFromConfig: true },
  observeRun,
};
