import { DRILL_TEXT, SUSPENDED_TEXT } from '../../shared/backups/messages.ts';
import { BACKUP_CONTENT_TYPE, backupFrame, backupFrames } from '../../shared/backups/wire.ts';
import type { BackupJson } from '../../shared/docker/api/backup.ts';
import type { RecoveryJson } from '../../shared/docker/api/recovery.ts';
import { messageOf } from '../../shared/errors.ts';
import { BackupMessage } from '../../shared/gen/shoal/v1/control.ts';
import type { RecoveryStart } from '../../shared/process/manager-start.ts';
import { printable } from '../../shared/text/text.ts';
import type { Engine } from '../engine/io/engine.ts';
import { keepingSpaceAt } from '../files/io/keeping-space.ts';
import { openBackup, type Progress, writeBackup } from './io/backup-file.ts';
import type { Passphrase } from './passphrase-variants.ts';

/** Writes the cluster state to a file that is encrypted with the passphrase. */
export async function clusterBackup(
  engine: Readonly<{
    stream(path: string): Promise<AsyncIterable<Uint8Array> & { destroy(): void }>;
  }>,
  file: string,
  passphrase: string,
  progress: Progress,
): Promise<string> {
  const answer = await engine.stream('/cluster/backup');
  try {
    const messages = keepingSpaceAt(file, backupFrames(answer));
    const { clusterId, index, objects } = await writeBackup(file, passphrase, messages, progress);
    return `backed up ${objects} objects of cluster ${clusterId} at index ${index} to ${file}`;
  } finally {
    answer.destroy(); // Close the response. Otherwise the daemon would wait for the CLI to read the rest of it.
  }
}

/** `caKeyPem` is the root key of a cluster with an external CA. Backups of such a cluster do not contain the key. */
export type RestoreOptions = Readonly<{
  advertiseAddress: string;
  caKeyPem?: string;
  drill?: boolean;
  listenAddress?: string;
  /** Set to hold all services for a disaster recovery. */
  recovery?: RecoveryStart;
}>;

/** Restores a cluster from a backup file. The daemon's host becomes the first manager. */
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
    const { value, legacyVariants } = await passphrase();
    const messages = backup.messages([value, ...legacyVariants], progress);
    // Decrypt the backup's first message before sending anything to the daemon, so that a wrong passphrase fails early.
    const first = await messages.next();
    async function* body(): AsyncGenerator<Uint8Array> {
      for (let next = first; !next.done; next = await messages.next())
        yield backupFrame(next === first ? withRootKey(next.value, options.caKeyPem) : next.value);
    }
    const { advertiseAddress, listenAddress, recovery } = options;
    const query = new URLSearchParams({
      advertiseAddr: advertiseAddress,
      ...(listenAddress && { listenAddr: listenAddress }),
      ...(recovery && {
        recoverFrom: recovery.backup,
        untilMs: String(recovery.untilMs),
        nodes: String(recovery.nodes),
      }),
    });
    const path = `/cluster/${options.drill ? 'drill' : 'restore'}?${query}`;
    const answer = await engine.send(path, body(), BACKUP_CONTENT_TYPE);
    await engine.adoptCluster();
    const { NodeID } = JSON.parse(answer) as { NodeID: string };
    const restored = `restored cluster ${clusterId} as of ${createdAt} (${objects} objects). This node (${NodeID}) is its only manager. To add nodes, use "shoal cluster join-token". To remove nodes that no longer exist, use "shoal node rm --force".`;
    const notes = options.drill ? [`Note: ${DRILL_TEXT}`] : await scheduleWarning(engine);
    return [restored, ...notes, ...(recovery ? [] : await heldNote(engine))].join('\n');
  } finally {
    await backup.close();
  }
}

async function heldNote(engine: Engine): Promise<string[]> {
  try {
    const { Held } = await engine.get<RecoveryJson>('/cluster/recovery');
    const names = Held.map(({ Name }) => printable(Name));
    if (names.length === 0) return [];
    return [
      `These services keep data on their nodes, and are held so that they do not start without it: ${names.join(', ')}. Restore their volumes, and then run "shoal backup release SERVICE".`,
    ];
  } catch (error) {
    return [
      `Warning: cannot list the services that wait for their data (${messageOf(error)}): see "shoal service ps"`,
    ];
  }
}

/** The restore has succeeded at this point, so a schedule that cannot be read causes only a warning. */
async function scheduleWarning(engine: Engine): Promise<string[]> {
  try {
    const { Suspended } = await engine.get<BackupJson>('/cluster/backup-schedule');
    return Suspended ? [`Warning: ${SUSPENDED_TEXT}`] : [];
  } catch (error) {
    return [
      `Warning: cannot check whether scheduled backups are suspended (${messageOf(error)}): see "shoal backup status"`,
    ];
  }
}

/**
 * Adds the root CA key to a backup header that has none. The key does not become part of the restored cluster state.
 */
function withRootKey(encoded: Uint8Array, keyPem: string | undefined): Uint8Array {
  const { message } = BackupMessage.decode(encoded);
  if (!keyPem || message?.$case !== 'header' || message.value.rootKeyPem !== '') return encoded;
  return BackupMessage.encode({
    message: { ...message, value: { ...message.value, rootKeyPem: keyPem } },
  }).finish();
}
