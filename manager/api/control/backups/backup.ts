import type { Clock } from '../../../../shared/clock.ts';
import { ShoalError } from '../../../../shared/errors.ts';
import type { BackupHeader, BackupMessage } from '../../../../shared/gen/shoal/v1/control.ts';
import type { Consensus, StateMachine } from '../../../raft/client/consensus.ts';
import { TABLE_NAMES } from '../../../store/tables.ts';
import type { ReadView } from '../../../store/types.ts';

export type BackupDeps = Readonly<{
  store: ReadView & Pick<StateMachine, 'snapshot'>;
  consensus: Pick<Consensus, 'readBarrier'>;
  clock: Clock;
}>;

/**
 * Streams a consistent snapshot of the state, which includes everything that was committed before the call. Changes
 * made during the stream are not included. The backup contains the CA's signing key, so anyone who has it has full
 * control of the cluster.
 */
export async function* backup(
  { store, consensus, clock }: BackupDeps,
  signal: AbortSignal,
): AsyncGenerator<BackupMessage> {
  await consensus.readBarrier(signal);
  yield* backupMessages(store, clock.now());
}

/** Returns a backup of this replica's state at the time of the call. The chunks are encoded during the iteration. */
export function backupMessages(store: BackupDeps['store'], nowMs: number): Iterable<BackupMessage> {
  const cluster = store.cluster();
  if (cluster?.rootCa === undefined) {
    throw new ShoalError('unavailable', 'the cluster is not initialized yet: try again');
  }
  const { certificatePem, keyPem } = cluster.rootCa;
  const header = {
    format: store.format,
    clusterId: cluster.id,
    index: store.index,
    objects: TABLE_NAMES.reduce((sum, table) => sum + store.count(table), 0),
    createdAtMs: nowMs,
    rootCertificatePem: certificatePem,
    rootKeyPem: keyPem,
    dataPathPort: cluster.dataPathPort,
    addressRanges: cluster.spec?.addressRanges,
  };
  return messagesOf(header, store.snapshot());
}

function* messagesOf(header: BackupHeader, chunks: Iterable<Uint8Array>): Generator<BackupMessage> {
  yield { message: { $case: 'header', value: header } };
  for (const chunk of chunks) yield { message: { $case: 'chunk', value: Buffer.from(chunk) } };
}
