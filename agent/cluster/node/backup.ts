import { ShoalError } from '../../../shared/errors.ts';
import { type BackupHeader, BackupMessage } from '../../../shared/gen/shoal/v1/control.ts';
import { readableFormat } from '../../../shared/migrations/format.ts';

/** Size limit for a backup, which is held in memory while the manager starts. A cluster's state is tens of MiB. */
const MAX_BACKUP_BYTES = 1 << 30;

export type Backup = Readonly<{ header: BackupHeader; chunks: readonly Uint8Array[] }>;

/**
 * Reads the messages of a backup. Throws `invalid-argument` if the input is not a backup, and NewerFormatError if a newer
 * version has written it.
 */
export async function readBackup(messages: AsyncIterable<Uint8Array>): Promise<Backup> {
  let header: BackupHeader | undefined;
  const chunks: Uint8Array[] = [];
  let bytes = 0;
  for await (const encoded of messages) {
    const { message } = decode(encoded);
    if (header === undefined) {
      if (message?.$case !== 'header') throw invalid('the header is missing');
      header = checkedHeader(message.value);
      continue;
    }
    if (message?.$case !== 'chunk') throw invalid('the backup contains an unknown message type');
    bytes += message.value.length;
    if (bytes > MAX_BACKUP_BYTES) throw invalid('the backup is too large');
    chunks.push(message.value);
  }
  if (header === undefined || chunks.length === 0) throw invalid('the backup is empty');
  return { header, chunks };
}

function decode(encoded: Uint8Array): BackupMessage {
  try {
    return BackupMessage.decode(encoded);
  } catch (error) {
    throw invalid('the backup contains a message that cannot be decoded', error);
  }
}

function checkedHeader(header: BackupHeader): BackupHeader {
  const { format, clusterId, index, rootCertificatePem, rootKeyPem } = header;
  readableFormat('the backup', format);
  if (clusterId === '' || index < 1 || rootCertificatePem === '') {
    throw invalid('the header is incomplete');
  }
  if (rootKeyPem === '') {
    throw new ShoalError(
      'invalid-argument',
      'this cluster uses an external CA, so the backup has no root key: pass the key with --ca-key. The key is used to sign one certificate and is not stored',
    );
  }
  return header;
}

function invalid(why: string, cause?: unknown): ShoalError {
  return new ShoalError('invalid-argument', `invalid cluster backup: ${why}`, { cause });
}
