// These files do not end in .test.ts, because `npm test` and `npm run test:long` must not select them.
import e2e from '../e2e/ava.config.js';

export default {
  extensions: ['ts'],
  files: ['test/portable/*.check.ts'],
  concurrency: 1,
  timeout: '15m',
  environmentVariables: e2e.environmentVariables,
};
