import type { ResticTarget } from '../../../shared/backups/backup-target.ts';
import { ResticRepository } from '../../../shared/backups/io/restic-repository.ts';
import { type ResticSecrets, resticAccess } from '../../../shared/backups/restic-access.ts';
import type { Snapshot } from '../../../shared/backups/restic-output.ts';
import { warn } from '../../output/io/output.ts';

/** The variables with which restic would open another repository, or use another password. */
const CONFLICTING = /^RESTIC_(REPOSITORY|PASSWORD)/;

/** Opens a restic repository for reading, with the restic of this machine. */
export async function resticSource(target: ResticTarget, secrets: ResticSecrets) {
  const env = Object.entries(process.env).filter(([name]) => !CONFLICTING.test(name));
  const repository = new ResticRepository(resticAccess(target, secrets), Object.fromEntries(env));
  await repository.check();
  const { snapshots, problem } = await repository.list();
  if (problem !== undefined) warn(`some backups can be missing: ${problem}`);
  const byName = new Map<string, Snapshot>(snapshots.toReversed().map((one) => [one.name, one]));
  return {
    holdsTar: true,
    list: async () => [...byName.keys()],
    files: async () => [...byName.values()].map(({ name, bytes }) => ({ name, bytes })),
    async read(name: string): Promise<AsyncIterable<Uint8Array>> {
      const snapshot = byName.get(name);
      if (snapshot === undefined) throw new Error(`the repository has no ${name}`);
      return repository.read(snapshot);
    },
  };
}
