import test from 'ava';
import { lostCluster } from '../../../../cli/backup/recovery/state.ts';
import { withoutUnwritten } from '../../../../cli/backup/recovery/unwritten.ts';
import type { PlannedVolume, StoredBackup } from '../../../../cli/backup/recovery/volume-plan.ts';
import { Node, VolumeLocation } from '../../../../shared/gen/shoal/v1/objects.ts';
import { partialFake } from '../../../support/partial-fake.ts';

const STATE_AT_MS = 100;

test('a recovery waits for a bind unless its node reported that copy as unwritten', (t) => {
  const unwritten = { volumes: [{ name: 'conf', copyId: 'c1' }] };
  const nodes = [Node.fromPartial({ id: 'h1', description: { unwritten } })];
  const isPlanned = ({ name = 'conf', nodeId = 'h1', copyId = 'c1', backupAtMs = 0 }) => {
    const backups = backupAtMs > 0 ? [partialFake<StoredBackup>({ atMs: backupAtMs })] : [];
    const volume = partialFake<PlannedVolume>({ name, kind: 'local', nodeId, backups });
    const locations = [VolumeLocation.fromPartial({ volume: name, nodeId, copyId })];
    const state = { ...lostCluster([]), nodes, locations };
    const plan = withoutUnwritten({ volumes: [volume], unused: [] }, state, STATE_AT_MS);
    return plan.volumes.length > 0;
  };
  t.false(isPlanned({}));
  t.false(isPlanned({ backupAtMs: STATE_AT_MS - 1 }));
  t.true(isPlanned({ backupAtMs: STATE_AT_MS }));
  t.true(isPlanned({ name: 'uploads' }));
  t.true(isPlanned({ nodeId: 'h2' }));
  t.true(isPlanned({ copyId: 'c2' }));
});
