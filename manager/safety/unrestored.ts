// Keeps a service from mounting a volume that is not restored yet. It would start empty, and block the restore.
import type { Service, ServiceSpec } from '../../shared/gen/shoal/v1/objects.ts';
import type { ReadView } from '../store/types.ts';
import { permissionFor } from './write-gate.ts';
import { volumesOf } from './written-data.ts';

/** Returns why `spec` must not be stored for a new or `live` service. A held service can mount anything, because it does not start. */
export function unrestoredMount(
  view: ReadView,
  spec: ServiceSpec | undefined,
  live: Service | undefined,
): string | undefined {
  const mounted = volumesOf(live?.spec);
  const added = volumesOf(spec).filter((name) => !mounted.includes(name));
  if (added.length === 0) return undefined;
  const isHeld = live?.hold !== undefined;
  if (permissionFor('transfer', { phase: 'switching', mountsNewContent: false, isHeld }))
    return undefined;
  for (const { hold, spec: held } of view.all('service')) {
    const volume = hold && volumesOf(held).find((name) => added.includes(name));
    if (!volume) continue;
    const remedy = hold.reason
      ? 'finish the recovery with "shoal backup recover"'
      : `restore it and run "shoal backup release ${held?.name}"`;
    return `volume ${volume} may not be restored yet: ${remedy} first`;
  }
  return undefined;
}
