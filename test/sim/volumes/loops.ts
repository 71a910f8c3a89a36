// The production code that the simulation runs. Mutants load an edited copy of it through this module.

export { volumeItem } from '../../../manager/nodes/dispatcher/volume-items.ts';
export { runAllocator } from '../../../manager/scheduling/allocator/runner.ts';
export { runOrchestrator } from '../../../manager/scheduling/orchestrator/runner.ts';
export { runScheduler } from '../../../manager/scheduling/scheduler/runner.ts';
export { DriverError } from '../../../manager/scheduling/volumes/controller.ts';
export { renewLeases, reportVolume } from '../../../manager/scheduling/volumes/node-calls.ts';
export { distrustActions } from '../../../manager/scheduling/volumes/recovery.ts';
export { runVolumes } from '../../../manager/scheduling/volumes/runner.ts';
