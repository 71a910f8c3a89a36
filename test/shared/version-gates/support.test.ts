import { createHash } from 'node:crypto';
import test from 'ava';
import { NodeRole } from '../../../shared/gen/shoal/v1/objects.ts';
import { RETIRED_FEATURES } from '../../../shared/version-gates/retired.ts';
import {
  blockingNode,
  unsupportedMessage,
  usableFeatures,
} from '../../../shared/version-gates/support.ts';
import { FEATURES, gatedFeatures } from '../../../shared/version-gates/table.ts';
import { nodeFixture } from '../../support/objects.ts';
import {
  addTestGates,
  ON_ALL_NODES,
  ON_MANAGERS,
  PREVIOUS_RELEASE,
} from '../../support/test-gates.ts';

addTestGates();

const MANAGER = { role: NodeRole.MANAGER };
const current = nodeFixture({ spec: MANAGER, description: { features: [...FEATURES] } });
const worker = nodeFixture({ description: PREVIOUS_RELEASE });

test('the retired names start with the 84 features of 0.7.0, and no gate reuses one', (t) => {
  // This is the digest of the sorted keys of the table in that release.
  const names = RETIRED_FEATURES.slice(0, 84).toSorted().join();
  t.is(
    createHash('sha256').update(names).digest('hex'),
    '2795530ab8fa32c420f64f789d89f8ff11f6b19bf718b4bb315a714aa752ff00',
  );
  t.deepEqual(FEATURES, [...new Set([...RETIRED_FEATURES, ...gatedFeatures()])]);
});

test('blockingNode() considers workers only for a feature that all nodes need', (t) => {
  t.is(blockingNode([current, worker], ON_MANAGERS), undefined);
  t.is(blockingNode([current, worker], ON_ALL_NODES), worker);
  t.is(blockingNode([current, { ...worker, description: undefined }], ON_ALL_NODES), undefined);
});

test('blockingNode() includes a demoted manager, and a manager that has never connected', (t) => {
  const demoted = nodeFixture({ managerStatus: { raftId: 'a' }, description: PREVIOUS_RELEASE });
  t.is(blockingNode([current, demoted], ON_MANAGERS), demoted);
  const joining = { ...current, description: undefined };
  t.is(blockingNode([current, joining], ON_MANAGERS), joining);
});

test('usableFeatures() has the open gates, and the retired names whatever the nodes have reported', (t) => {
  t.deepEqual(usableFeatures([current, { ...current, description: undefined }]), FEATURES);
  const features = usableFeatures([current, worker]);
  t.deepEqual(
    [ON_MANAGERS, ON_ALL_NODES].map((one) => features.includes(one)),
    [true, false],
  );
  const stale = nodeFixture({ spec: MANAGER, description: { features: [] } });
  t.deepEqual(usableFeatures([stale]), RETIRED_FEATURES);
});

test('unsupportedMessage() names the node and both versions', (t) => {
  const old = nodeFixture({ id: 'n2', spec: MANAGER, description: PREVIOUS_RELEASE });
  t.is(
    unsupportedMessage(old, ON_MANAGERS),
    'cannot use the label test.managers: manager h2 runs Shoal 0.7.0, and this feature requires 9.0.0; upgrade it first',
  );
  t.regex(
    unsupportedMessage({ ...old, description: undefined }, ON_MANAGERS),
    /manager n2 has not reported its version/,
  );
});
