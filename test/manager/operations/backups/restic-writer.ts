// A leader that starts a backup to the restic repository in its argument, and never completes it.
import { randomBytes } from 'node:crypto';
import { setTimeout } from 'node:timers/promises';
import { ResticRepository } from '../../../../shared/backups/io/restic-repository.ts';
import { RESTIC_PASSPHRASE } from '../../../support/restic.ts';

const path = process.argv[2] ?? '';
const env = {
  RESTIC_REPOSITORY: path,
  RESTIC_PASSWORD: RESTIC_PASSPHRASE,
  RESTIC_CACHE_DIR: `${path}.cache`,
};
const repository = new ResticRepository({ env, options: () => [], secrets: [] }, process.env);

async function* input(): AsyncGenerator<Uint8Array> {
  // The chunk exceeds the buffer of the pipe, so restic has its lock and is reading when the generator continues.
  yield randomBytes(2 << 20);
  console.log('writing');
  await setTimeout(600_000);
}
await repository.store('shoal-truncated', input(), new AbortController().signal);
