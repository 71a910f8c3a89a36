// The files do not end in .test.ts, because they take too long for `npm run test:long`.
import e2e from '../e2e/ava.config.js';

export default {
  extensions: ['ts'],
  files: ['test/providers/*.check.ts'],
  concurrency: 1,
  timeout: '15m',
  environmentVariables: e2e.environmentVariables,
};
