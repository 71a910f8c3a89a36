import type { VolumeObjects } from '../../../shared/volumes/overview.ts';
import type { ReadView } from '../../store/types.ts';

export function volumeObjects(view: Pick<ReadView, 'all'>): VolumeObjects {
  return {
    volumes: [...view.all('volume')],
    claims: [...view.all('claim')],
    nodes: [...view.all('node')],
  };
}
