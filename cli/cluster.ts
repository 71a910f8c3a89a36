import { BACKUP_CONTENT_TYPE, backupFrame, backupFrames } from '../shared/backup.ts';
import { BackupMessage } from '../shared/gen/shoal/v1/control.ts';
import { openBackup, type Progress, writeBackup } from './io/backup-file.ts';
import type { Engine } from './io/engine.ts';
import type { Passphrase } from './passphrase-readings.ts';

/** Writes the whole cluster's state to a file that only the passphrase opens. */
export async function clusterBackup(
  engine: Engine,
  file: string,
  passphrase: string,
  progress: Progress,
): Promise<string> {
  const answer = await engine.stream('/cluster/backup');
  try {
    const messages = backupFrames(answer);
    const { clusterId, index, objects } = await writeBackup(file, passphrase, messages, progress);
    return `${objects} objects of cluster ${clusterId} at index ${index} are in ${file}`;
  } finally {
    answer.destroy(); // or the daemon would wait for what is left to be read
  }
}

/** `caKeyPem`: for a cluster with an external authority, whose backups have no key. */
export type RestoreOptions = Readonly<{ advertiseAddress: string; caKeyPem?: string }>;

/** Starts the cluster of the file again, with the daemon's host as its first manager. */
export async function clusterRestore(
  engine: Engine,
  file: string,
  passphrase: () => Promise<Passphrase>,
  options: RestoreOptions,
  progress: Progress,
): Promise<string> {
  const backup = await openBackup(file);
  try {
    const { clusterId, createdAt, objects } = backup.header;
    const { words, earlier } = await passphrase();
    const messages = backup.messages([words, ...earlier], progress);
    // Read before anything is sent: the first message fails on a wrong passphrase.
    const first = await messages.next();
    async function* body(): AsyncGenerator<Uint8Array> {
      for (let next = first; !next.done; next = await messages.next())
        yield backupFrame(next === first ? withRootKey(next.value, options.caKeyPem) : next.value);
    }
    const query = new URLSearchParams({ advertiseAddr: options.advertiseAddress });
    const answer = await engine.send(`/cluster/restore?${query}`, body(), BACKUP_CONTENT_TYPE);
    const { NodeID } = JSON.parse(answer) as { NodeID: string };
    return `cluster ${clusterId} as of ${createdAt} (${objects} objects) is back; this node (${NodeID}) is its only manager.
Others join with the tokens of "shoal swarm join-token"; nodes of before that are lost: docker node rm.`;
  } finally {
    await backup.close();
  }
}

/** Only the header gets the key: the restored state stays without it. */
function withRootKey(encoded: Uint8Array, keyPem: string | undefined): Uint8Array {
  const { message } = BackupMessage.decode(encoded);
  if (!keyPem || message?.$case !== 'header' || message.value.rootKeyPem !== '') return encoded;
  return BackupMessage.encode({
    message: { ...message, value: { ...message.value, rootKeyPem: keyPem } },
  }).finish();
}
