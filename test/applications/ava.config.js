// The file does not end in .test.ts, because it takes too long for `npm run test:long`.
import e2e from '../e2e/ava.config.js';

export default {
  extensions: ['ts'],
  files: ['test/applications/*.check.ts'],
  timeout: '15m',
  environmentVariables: e2e.environmentVariables,
};
