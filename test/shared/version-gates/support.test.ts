import test from 'ava';
import { NodeRole } from '../../../shared/gen/shoal/v1/objects.ts';
import {
  blockingNode,
  missingCapability,
  supports,
  unsupportedMessage,
} from '../../../shared/version-gates/support.ts';
import { FEATURES, VERSION_GATES } from '../../../shared/version-gates/table.ts';
import { nodeFixture } from '../../support/objects.ts';
import { B03E9246_FEATURES, FEATURES_OF_A48E61F88 } from '../../support/released-features.ts';

const MANAGER = { role: NodeRole.MANAGER };
const CURRENT = { features: [...FEATURES], shoalVersion: '0.2.0' };

test('every name that was ever announced is still announced', (t) => {
  const unreleased: readonly string[] = [
    'bind-merges',
    'data-deletion',
    'fallback-logins',
    'format-2',
    'image-checks',
    'stack-values',
    'internal-routes',
    'replica-copies',
    'job-queues',
    'release-verdicts',
    'git-sources',
    'route-queues',
  ];
  t.deepEqual([...FEATURES].sort(), [...FEATURES_OF_A48E61F88, ...unreleased].sort());
});

test('supports() accepts commit b03e9246 for the features that it has, and faa161a for none', (t) => {
  const unannounced = ['scheduled-jobs', 'event-sinks', 'backup-schedules', 'image-policy'];
  t.deepEqual(
    FEATURES.filter((feature) => supports(B03E9246_FEATURES, feature)).sort(),
    [...B03E9246_FEATURES, ...unannounced].sort(),
  );
  t.false(FEATURES.some((feature) => supports([], feature)));
});

test('a Raft entry never requires a name that a supporting manager can lack', (t) => {
  for (const { title, impliedBy, requiredInLog } of Object.values(VERSION_GATES)) {
    t.false(impliedBy !== undefined && requiredInLog, title);
  }
});

test('blockingNode() considers workers only for a feature that all nodes need', (t) => {
  const manager = nodeFixture({ spec: MANAGER, description: CURRENT });
  const worker = nodeFixture();
  t.is(blockingNode([manager, worker], 'scheduled-jobs'), undefined);
  t.is(blockingNode([manager, worker], 'image-policy'), worker);
  t.is(blockingNode([manager, { ...worker, description: undefined }], 'image-policy'), undefined);
});

test('blockingNode() includes a demoted manager, and prefers the leader', (t) => {
  const demoted = nodeFixture({ managerStatus: { raftId: 'a' } });
  const leader = nodeFixture({ spec: MANAGER, managerStatus: { raftId: 'b', leader: true } });
  t.is(blockingNode([demoted], 'users'), demoted);
  t.is(blockingNode([demoted, leader], 'users'), leader);
});

test('unsupportedMessage() names the node and both versions', (t) => {
  const old = nodeFixture({ id: 'n2', spec: MANAGER, description: { hostname: 'h2' } });
  t.is(
    unsupportedMessage(old, 'scheduled-jobs'),
    'cannot use scheduled jobs: manager h2 runs Shoal 0.1.0, and this feature requires 0.2.0; upgrade it first',
  );
  t.regex(
    unsupportedMessage({ ...old, description: undefined }, 'event-sinks'),
    /manager n2 has not reported its version/,
  );
});

test('missingCapability() distinguishes an old version from a missing prerequisite', (t) => {
  const current = nodeFixture({ description: CURRENT });
  t.regex(missingCapability(current, ['ipv6']) ?? '', /enable IPv6 in its kernel$/);
  for (const need of ['ipv6', 'encrypted', 'allow-from', 'bridge', 'node-local'] as const) {
    t.regex(missingCapability(nodeFixture(), [need]) ?? '', /runs Shoal 0\.1\.0/, need);
  }
  t.is(missingCapability(nodeFixture(), []), undefined);
});
