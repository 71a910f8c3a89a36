// Keeps tasks from writing to data that a release carries over to another volume, because those writes would be lost.
import { CarryPhase, type Service, type Task } from '../../shared/gen/shoal/v1/objects.ts';
import type { Reason } from '../../shared/reasons/codes.ts';
import { runningReleases } from '../model/services/releases.ts';
import { isUpToDate } from '../model/services/spec-change.ts';
import type { ReadView } from '../store/types.ts';
import { permissionFor } from './write-gate.ts';

/** Reports whether a release in progress keeps all tasks of a service stopped. The hold ends with the release. */
export function isHeldForCarry(view: ReadView, { id }: Service): boolean {
  return runningReleases(view).some(({ carries, services }) => {
    const entry = carries.length > 0 && services.find(({ serviceId }) => serviceId === id);
    if (!entry) return false;
    return carries.some(({ phase, writers, sharers }) => {
      const isWriter = writers.includes(entry.name);
      if (!isWriter && !sharers.includes(entry.name)) return false;
      return !permissionFor('transfer', {
        phase:
          phase === CarryPhase.STOPPING
            ? 'switching'
            : phase === CarryPhase.DONE
              ? 'done'
              : 'preparing',
        // A sharer keeps its mount.
        mountsNewContent: !isWriter || entry.applied !== 0,
      });
    });
  });
}

/** Returns why a task must not be scheduled. An outdated task stays pending after the release, until it is replaced. */
export function carryHoldOf(view: ReadView, service: Service, task: Task): Reason | undefined {
  if (isHeldForCarry(view, service)) return { code: 'held-for-carry', isCarried: false };
  const isEarlier = task.specVersion < (service.carriedSpecVersion ?? 0);
  const mountsNewContent = !isEarlier || isUpToDate(task, service);
  return permissionFor('transfer', { phase: 'done', mountsNewContent })
    ? undefined
    : { code: 'held-for-carry', isCarried: true };
}
