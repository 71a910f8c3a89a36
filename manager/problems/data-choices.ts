// The commands and settings with which an operator chooses between copies. The remedies of several problems name them.

import type { Service, VolumeLocation } from '../../shared/gen/shoal/v1/objects.ts';
import { PLACE_COPIES_LABEL, STACK_LABEL } from '../../shared/labels/names.ts';
import { volumeUse } from '../../shared/maintenance/volume-use.ts';
import { isDeployedByShoal } from '../../shared/model/service/lifecycle.ts';
import { usesOfVolume } from '../../shared/model/volume/service-volumes.ts';
import { nameOf } from '../model/volumes/locations/bindings.ts';
import type { LocationView } from '../model/volumes/locations/copies.ts';
import { fromFlag } from '../safety/home.ts';

/** Returns the quoted command that replaces a current copy. `choice` is a node or `--empty`. */
export function useCommand(view: LocationView, copy: VolumeLocation, choice: string): string {
  return volumeUse(copy.volume, `${choice}${fromFlag(view, copy)}`);
}

/** Returns how to set a label of a service. A deployment would remove a label that its file lacks. */
export function labelChoice(service: Service, label: string, value: string): string {
  return service.spec?.labels[STACK_LABEL] === undefined
    ? `run "docker service update --label-add ${label}=${value} ${nameOf(service)}"`
    : `deploy with "${label}: ${value}" in the service's deploy.labels`;
}

/** Returns how to choose separate copies. Only Shoal reads `x-copies`, and only a named volume has that key. */
export function perNodeChoice(service: Service, name: string): string {
  return isDeployedByShoal(service.spec?.labels ?? {}) && isNamedVolume(service, name)
    ? 'deploy with "x-copies: per-node" on the volume'
    : labelChoice(service, PLACE_COPIES_LABEL, 'per-node');
}

export function isNamedVolume(service: Service, name: string): boolean {
  return usesOfVolume({ services: [service], locations: [] }, name)[0]?.kind === 'named';
}
