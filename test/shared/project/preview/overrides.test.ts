import test from 'ava';
import { type Allowed, withOverrides } from '../../../../shared/project/preview/overrides.ts';

test('withOverrides() finds the overrides of refusals that hide each other, and keeps the rest', async (t) => {
  const dryRun = async ({ allowDowntime, allowSharedVolumes }: Allowed) => ({
    refusals: ['final', ...(!allowDowntime ? ['stops'] : !allowSharedVolumes ? ['shares'] : [])],
  });
  t.deepEqual(
    await withOverrides(['allowSharedVolumes', 'allowDestructive', 'allowDowntime'], dryRun),
    { refusals: ['final'], lifted: { allowDowntime: ['stops'], allowSharedVolumes: ['shares'] } },
  );
});
