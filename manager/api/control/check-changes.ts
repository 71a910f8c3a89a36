import { type Clock, sleep } from '../../../shared/clock.ts';
import { isShoalError } from '../../../shared/errors.ts';
import type {
  CheckChangesRequest,
  CheckChangesResponse,
  CheckedChange,
  CreateRequest,
  RemoveRequest,
  UpdateRequest,
} from '../../../shared/gen/shoal/v1/control.ts';
import { usableFeatures } from '../../../shared/version-gates/support.ts';
import { invalid } from '../../model/errors.ts';
import { find } from '../../model/find.ts';
import type { DraftStore } from '../../store/draft-store.ts';
import { updateAction } from '../../store/tables.ts';

const MAX_CHANGES = 5000;
/** The number of changes after which the check yields to the event loop. */
const CHANGES_PER_PAUSE = 20;

/** The write operations of the control API, acting on the draft. */
type Writes = Readonly<{
  create(request: CreateRequest, signal?: AbortSignal): Promise<unknown>;
  update(request: UpdateRequest, signal?: AbortSignal): Promise<unknown>;
  remove(request: RemoveRequest, signal?: AbortSignal): Promise<unknown>;
}>;

export type Rehearsal = Readonly<{ draft: DraftStore; clock: Clock }>;

/**
 * Applies a list of changes to a draft of the store, and returns the errors that the real changes would get. Each
 * change sees the results of the earlier ones.
 */
export async function checkChanges(
  { draft, clock }: Rehearsal,
  writes: Writes,
  { changes }: CheckChangesRequest,
  signal?: AbortSignal,
): Promise<CheckChangesResponse> {
  if (changes.length > MAX_CHANGES)
    throw invalid(`cannot check more than ${MAX_CHANGES} changes at once`);
  const apply = async ({ kind }: CheckedChange) => {
    if (kind === undefined) throw invalid('the change is empty');
    if (kind.$case === 'create') await writes.create(kind.value, signal);
    else if (kind.$case === 'remove') await writes.remove(kind.value, signal);
    else {
      const { id, meta } = find(draft, 'service', kind.value.id);
      await writes.update({ ...kind.value, id, version: meta?.version ?? 0 }, signal);
      // The allocator would now release the ports that the service no longer publishes.
      const updated = find(draft, 'service', id);
      draft.write([updateAction('service', { ...updated, endpoint: undefined })], clock.now());
    }
  };
  const errors: CheckChangesResponse['errors'] = [];
  for (const [index, change] of changes.entries()) {
    if (index % CHANGES_PER_PAUSE === CHANGES_PER_PAUSE - 1) await sleep(clock, 1, signal);
    try {
      await apply(change);
    } catch (error) {
      if (!isShoalError(error) || signal?.aborted) throw error;
      errors.push({ index, message: error.message });
    }
  }
  return { errors, features: usableFeatures(draft.all('node')) };
}
