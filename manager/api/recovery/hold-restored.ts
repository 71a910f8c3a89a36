import type { Service } from '../../../shared/gen/shoal/v1/objects.ts';
import type { StoreAction } from '../../../shared/gen/shoal/v1/store.ts';
import {
  isPersistentMount,
  type MountFields,
  storageOf,
} from '../../../shared/model/volume/classify.ts';
import { taskSpecOf } from '../../../shared/model/volume/kept-mounts.ts';
import { updateAction } from '../../store/tables.ts';
import type { ReadView } from '../../store/types.ts';

/** The data of these mounts does not depend on the nodes that the restored cluster has lost. */
const SHARED_STORAGE: readonly string[] = ['cluster', 'remote'];

/**
 * Returns the writes that hold the services with data on their nodes, after a restore without `backup recover`. Such a service
 * could otherwise start on a new node without its data. A hold without a reason waits for `shoal backup release`.
 */
export function holdServicesWithData(view: ReadView): StoreAction[] {
  const services = [...view.sorted('service')];
  const written = new Set(
    services.flatMap((service) =>
      mountsOf(service)
        .filter((mount) => isPersistentMount(mount, service.spec?.labels))
        .filter((mount) => !SHARED_STORAGE.includes(storageOf(mount).kind))
        .map(keyOf),
    ),
  );
  // A service that only reads the data would serve an empty directory, and keep the volume from being restored.
  return services
    .filter((service) => !service.hold && mountsOf(service).some((one) => written.has(keyOf(one))))
    .map((service) =>
      updateAction('service', { ...service, hold: { reason: '', hasNewNodes: true } }),
    );
}

function mountsOf(service: Service): readonly MountFields[] {
  return taskSpecOf(service)?.container?.mounts ?? [];
}

function keyOf({ type, source }: MountFields): string {
  return `${type} ${source}`;
}
