// Keeps a service from mounting a volume that a recovery has not restored yet. It would start empty, and block the restore.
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
  if (view.cluster()?.recovery?.isFinished !== false) return undefined;
  const isHeld = live?.hold !== undefined;
  if (permissionFor('transfer', { phase: 'switching', mountsNewContent: false, isHeld }))
    return undefined;
  const held = [...view.all('service')].flatMap((one) => (one.hold ? volumesOf(one.spec) : []));
  const mounted = volumesOf(live?.spec);
  const volume = volumesOf(spec).find((name) => held.includes(name) && !mounted.includes(name));
  return (
    volume &&
    `volume ${volume} may not be restored yet: finish the recovery with "shoal backup recover" first`
  );
}
