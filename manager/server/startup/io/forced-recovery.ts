import { existsSync } from 'node:fs';
import { join } from 'node:path';
import type { Clock } from '../../../../shared/clock.ts';
import { removeDurably } from '../../../../shared/io/disk-sync.ts';
import { replaceFile } from '../../../../shared/io/replace-file.ts';
import type { ManagerStart } from '../../../../shared/process/manager-start.ts';
import { batchUnits } from '../../../model/loop/loop.ts';
import type { Consensus } from '../../../raft/client/consensus.ts';
import { distrustActions } from '../../../scheduling/volumes/recovery.ts';
import type { ReadView, Writer } from '../../../store/types.ts';

/** Exists from the start of `--force-new-cluster` until the volumes are marked, because a crash restarts in mode `run`. */
const MARKER = 'forced-recovery';
const BARRIER_TIMEOUT_MS = 60_000;

type Start = Pick<ManagerStart, 'stateDir' | 'mode'>;
type Deps = Readonly<{
  store: ReadView;
  writer: Writer;
  consensus: Pick<Consensus, 'readBarrier' | 'status'>;
  clock: Clock;
}>;

/** Records a forced start. Call it before Raft changes its membership. */
export async function beginForcedRecovery({ stateDir, mode }: Start): Promise<void> {
  if (mode.kind === 'force-new') await replaceFile(join(stateDir, MARKER), '');
}

/** Marks the volumes as possibly outdated after a forced start, because this manager's log can lack committed changes. */
export async function finishForcedRecovery(
  { store, writer, consensus, clock }: Deps,
  { stateDir, mode }: Start,
  signal: AbortSignal,
): Promise<void> {
  const marker = join(stateDir, MARKER);
  if (!existsSync(marker)) return;
  await consensus.readBarrier(AbortSignal.any([signal, AbortSignal.timeout(BARRIER_TIMEOUT_MS)]));
  // After a crash, other members remain only if the forced start had not changed anything yet.
  if (mode.kind === 'force-new' || consensus.status().members.length <= 1) {
    const units = distrustActions(store, clock.now()).map((action) => [action]);
    for (const actions of batchUnits(units)) await writer.write(actions, signal);
  }
  await removeDurably(marker);
}
