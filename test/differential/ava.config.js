import e2e from '../e2e/ava.config.js';

export default { ...e2e, files: ['test/differential/*.test.ts'] };
