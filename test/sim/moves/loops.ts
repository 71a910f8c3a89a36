// The production code under test, in one module so that a mutant can load an edited copy of all of it.
export { runAllocator } from '../../../manager/allocator/runner.ts';
export { runLocalVolumes } from '../../../manager/local-volumes/runner.ts';
export { runOrchestrator } from '../../../manager/orchestrator/runner.ts';
export { runScheduler } from '../../../manager/scheduler/runner.ts';
