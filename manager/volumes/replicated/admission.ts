import type { Volume } from '../../../shared/gen/shoal/v1/objects.ts';
import type { Replication } from '../../../shared/gen/shoal/v1/replication.ts';
import type { VolumeSpec } from '../../../shared/gen/shoal/v1/storage.ts';
import type { StoreAction } from '../../../shared/gen/shoal/v1/store.ts';
import type { Random } from '../../../shared/random.ts';
import { unimplemented } from '../../model/errors.ts';
import type { ReadView } from '../../store/types.ts';

const UNSUPPORTED = 'replicated volumes are not supported yet';

/** Places the copies of a new volume. Throws a ShoalError that says why if the cluster cannot hold them. */
export function newReplication(_view: ReadView, _spec: VolumeSpec, _random: Random): Replication {
  throw unimplemented(UNSUPPORTED);
}

/** Throws a ShoalError if the nodes of the copies lack the space for the new size. */
export function checkGrowth(_view: ReadView, _volume: Volume, _sizeBytes: number): void {
  throw unimplemented(UNSUPPORTED);
}

/** Returns the writes that declare a node's copy current. */
export function overrideActions(
  _view: ReadView,
  _volume: Volume,
  _nodeId: string,
  _random: Random,
): StoreAction[] {
  throw unimplemented(UNSUPPORTED);
}
