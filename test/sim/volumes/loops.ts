// The production code that the simulation runs. Mutants load an edited copy of it through this module.
export { runAllocator } from '../../../manager/allocator/runner.ts';
export { volumeItem } from '../../../manager/dispatcher/volume-items.ts';
export { runOrchestrator } from '../../../manager/orchestrator/runner.ts';
export { runScheduler } from '../../../manager/scheduler/runner.ts';
export { DriverError } from '../../../manager/volumes/controller.ts';
export { renewLeases, reportVolume } from '../../../manager/volumes/node-calls.ts';
export { distrustActions } from '../../../manager/volumes/recovery.ts';
export { runVolumes } from '../../../manager/volumes/runner.ts';
