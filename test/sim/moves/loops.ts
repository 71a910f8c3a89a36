// The production code under test, in one module so that a mutant can load an edited copy of all of it.

export { runLocalVolumes } from '../../../manager/operations/local-volumes/runner.ts';
export { runAllocator } from '../../../manager/scheduling/allocator/runner.ts';
export { runOrchestrator } from '../../../manager/scheduling/orchestrator/runner.ts';
export { runScheduler } from '../../../manager/scheduling/scheduler/runner.ts';
