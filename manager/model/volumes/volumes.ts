import type { Volume } from '../../../shared/gen/shoal/v1/objects.ts';
import { groupOfSource } from '../../../shared/model/volume/cluster-mounts.ts';
import type { ReadView } from '../../store/types.ts';

/** Returns the volumes that a cluster mount's source selects, in no particular order. */
export function volumesOfSource(view: Pick<ReadView, 'byKey'>, source: string): readonly Volume[] {
  const group = groupOfSource(source);
  return group === undefined
    ? view.byKey('volume', 'name', source)
    : view.byKey('volume', 'group', group);
}
