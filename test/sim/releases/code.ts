// The production code that the simulation can load with a planted bug.
export { Releases } from '../../../manager/releases/releases.ts';
export { runReleases } from '../../../manager/releases/runner.ts';
