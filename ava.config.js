import { clientPath } from './test/support/docker-clients.ts';
import { observeRun } from './test/support/tally.ts';

export default {
  extensions: ['ts'],
  files: ['test/**/*.test.ts', '!test/e2e/**', '!test/differential/*.test.ts', '!test/bench/**'],
  workerThreads: false,
  // Without the end of any test: a busy machine needs minutes for some.
  timeout: '6m',
  environmentVariables: { PATH: clientPath('current') },
  nonSemVerExperiments: { observeRunsFromConfig: true },
  observeRun,
};
