// Checks a restore of volumes, prints its plan, and asks the user on a terminal.
import { openStoredVolume } from '../../../shared/backups/io/volume-backup.ts';
import type { NamedBackup } from '../../../shared/backups/names.ts';
import type { NodeJson, ServiceJson } from '../../../shared/docker/api/swarm.ts';
import type { StoredBackupJson } from '../../../shared/docker/api/volume-replacement.ts';
import { headingText } from '../../../shared/project/plan/text.ts';
import { printable } from '../../../shared/text/text.ts';
import { type Engine, EngineError, NotManagerError } from '../../engine/io/engine.ts';
import { hostnameOf } from '../../output/hostname.ts';
import { printNote, warn } from '../../output/io/output.ts';
import { confirmOnTerminal } from '../../terminal/io/confirm.ts';
import { changedValueLines } from '../changed-values.ts';
import {
  affectedServices,
  foreignRestores,
  groupWarnings,
  restoreLines,
  type VolumeRestore,
} from '../restore-plan.ts';
import type { BackupSource } from './backup-source.ts';
import { readCoverage } from './coverage.ts';
import { type RestoredStack, readRestoredStacks } from './restored-values.ts';

export type ReviewOptions = Readonly<{
  stack: string | undefined;
  /** Set if this machine reads the backups. */
  own: Readonly<{ source: BackupSource; passphrase: string }> | undefined;
  consent: Readonly<{ yes?: boolean | undefined; 'allow-shared-volumes'?: boolean | undefined }>;
}>;

/**
 * Returns the restores with the times of their backups, and the stacks that use the volumes. Throws if they would overwrite another stack's data, or if the
 * user declines. Without `replaces`, a volume that no service mounts needs no review, because it has to be empty.
 */
export async function reviewRestore(
  engine: Engine,
  wanted: readonly VolumeRestore[],
  { stack, own, consent }: ReviewOptions,
  replaces: boolean,
): Promise<Readonly<{ restores: readonly VolumeRestore[]; stacks: readonly RestoredStack[] }>> {
  const all = await engine.get<ServiceJson[]>('/services').catch((error: unknown) => {
    // A host can restore into its own empty volume without the managers.
    if (replaces || !(error instanceof EngineError)) throw error;
    if (!(error instanceof NotManagerError))
      warn(`cannot check which services use the volume: ${error.message}`);
    return [];
  });
  const rows = all.length === 0 ? [] : (await readCoverage(engine)).Volumes;
  const facts = { stack, services: all.map(({ Spec }) => Spec), rows };
  const services = affectedServices(wanted, facts);
  if (!replaces && services.length === 0) return { restores: wanted, stacks: [] };
  const restores: VolumeRestore[] = [];
  for (const one of wanted)
    restores.push({ ...one, copiedAtMs: await copyTimeOf(engine, one.backup, own) });
  const heading = headingText({ stack, cluster: engine.context ?? engine.url });
  const nodes = wanted.some(({ Node }) => Node) ? await engine.get<NodeJson[]>('/nodes') : [];
  const named = restores.map((one) => {
    const node = nodes.find(({ ID }) => ID === one.Node);
    return node ? { ...one, Node: hostnameOf(node) } : one;
  });
  const affected = facts.services.filter(({ Name }) => services.includes(Name));
  const stacks = await readRestoredStacks(engine, affected);
  const backupAtMs = Math.min(...wanted.map(({ backup }) => backup.atMs));
  const lines = [
    ...restoreLines(named, services, replaces),
    ...groupWarnings(wanted, facts),
    ...stacks.flatMap((one) =>
      changedValueLines(one.stack, one.history, backupAtMs, replaces ? one.services : []),
    ),
  ];
  printNote(`${[heading, ...lines].map(printable).join('\n')}\n`);
  const refusals = consent['allow-shared-volumes'] ? [] : foreignRestores(restores, facts);
  if (refusals.length > 0)
    throw new Error([...refusals.map(printable), 'Nothing was changed.'].join('\n'));
  if (!consent.yes && (await confirmOnTerminal('Continue?')) === false)
    throw new Error('nothing was changed');
  return { restores, stacks };
}

/** Returns the time in the header of a backup, or undefined if the leader does not list the backup. */
export async function copyTimeOf(
  engine: Engine,
  { name, volume }: NamedBackup,
  own: ReviewOptions['own'],
): Promise<number | undefined> {
  if (own === undefined) {
    const listed = await engine.get<StoredBackupJson[]>(
      `/cluster/backups?${new URLSearchParams({ volume, backup: name })}`,
    );
    const { CopiedAt } = listed.find(({ Name }) => Name === name) ?? {};
    return CopiedAt === undefined ? undefined : Date.parse(CopiedAt);
  }
  const { source, passphrase } = own;
  const chunks = (await source.read(name))[Symbol.asyncIterator]();
  try {
    const holdsTar = source.holdsTar === true;
    const { header } = await openStoredVolume(chunks, { volume, passphrase, holdsTar });
    return Date.parse(header.createdAt);
  } finally {
    await chunks.return?.();
  }
}
