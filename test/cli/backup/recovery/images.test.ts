import test from 'ava';
import type { BackupSource } from '../../../../cli/backup/io/backup-source.ts';
import { loadImages } from '../../../../cli/backup/recovery/io/images.ts';
import type { Engine } from '../../../../cli/engine/io/engine.ts';
import type { StoredFiles } from '../../../../shared/backups/image-list.ts';
import { partialFake } from '../../../support/partial-fake.ts';

test('loadImages() reports an error only for the entry that has failed', async (t) => {
  const engine = {
    async get(path: string) {
      if (path === '/secrets/a/blob') return { Stored: true };
      throw new Error('connection reset');
    },
  } as unknown as Engine;
  const entries = ['a', 'a: b'].map((name) => partialFake<StoredFiles>({ kind: 'shipped', name }));
  const images = { clusterId: 'c', entries, bytes: 0, warnings: [] };
  const failures = await loadImages(engine, partialFake<BackupSource>({}), images);
  t.deepEqual([...failures], [['a: b', 'connection reset']]);
});
