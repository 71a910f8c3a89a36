import e2e from '../e2e/ava.config.js';

// With a loopback resolver, dockerd would fall back to Google's servers. This address is reserved for documentation and never routed.
const environmentVariables = { ...e2e.environmentVariables, SHOAL_LOCAL_RESOLVER: '192.0.2.53' };

export default { ...e2e, environmentVariables, files: ['test/differential/*.test.ts'] };
