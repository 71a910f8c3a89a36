// The production code that the simulation can load with a planted bug.
export { Releases } from '../../../manager/operations/releases/releases.ts';
export { runReleases } from '../../../manager/operations/releases/runner.ts';
