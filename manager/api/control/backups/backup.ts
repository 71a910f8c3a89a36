import { BACKUP_FORMAT } from '../../../../shared/backups/wire.ts';
import type { Clock } from '../../../../shared/clock.ts';
import { ShoalError } from '../../../../shared/errors.ts';
import type { BackupMessage } from '../../../../shared/gen/shoal/v1/control.ts';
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
  const cluster = store.cluster();
  if (cluster?.rootCa === undefined) {
    throw new ShoalError('unavailable', 'the cluster is not initialized yet: try again');
  }
  const { certificatePem, keyPem } = cluster.rootCa;
  const header = {
    format: BACKUP_FORMAT,
    clusterId: cluster.id,
    index: store.index,
    objects: TABLE_NAMES.reduce((sum, table) => sum + store.count(table), 0),
    createdAtMs: clock.now(),
    rootCertificatePem: certificatePem,
    rootKeyPem: keyPem,
    dataPathPort: cluster.dataPathPort,
    addressRanges: cluster.spec?.addressRanges,
  };
  const chunks = store.snapshot(); // Taken at `header.index`, because there is no await in between.
  yield { message: { $case: 'header', value: header } };
  for (const chunk of chunks) yield { message: { $case: 'chunk', value: Buffer.from(chunk) } };
}
