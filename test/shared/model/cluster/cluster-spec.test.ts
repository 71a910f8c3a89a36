import test from 'ava';
import { isShoalError } from '../../../../shared/errors.ts';
import { ClusterSpec, ImagePolicy } from '../../../../shared/gen/shoal/v1/objects.ts';
import {
  DEFAULT_CLUSTER_SPEC,
  newAddressPools,
  newClusterSpec,
  newDataPathPort,
} from '../../../../shared/model/cluster/cluster-spec.ts';
import { SIGNER } from '../../../support/cosign-vectors.ts';

const pools = (defaultAddressPools: string[], subnetSize = 0) =>
  newAddressPools({ defaultAddressPools, subnetSize });
const spec = (fields: Partial<ClusterSpec>) => newClusterSpec(ClusterSpec.fromPartial(fields));

test('a new cluster uses the defaults for unspecified settings', (t) => {
  t.deepEqual(spec({ taskHistoryLimit: 5 }), DEFAULT_CLUSTER_SPEC);
  t.like(spec({ taskHistoryLimit: 0, keepOldSnapshots: 3, autolockManagers: true }), {
    taskHistoryLimit: 0,
    keepOldSnapshots: 3,
    autolockManagers: true,
    snapshotInterval: 10_000,
  });
  t.deepEqual(pools([]), { defaultAddressPools: ['10.0.0.0/8'], subnetSize: 24 });
  t.deepEqual(pools(['10.9.0.0/16'], 26), {
    defaultAddressPools: ['10.9.0.0/16'],
    subnetSize: 26,
  });
  t.is(newDataPathPort(0), 4789);
  t.is(newDataPathPort(5000), 5000);
});

const BAD: readonly [() => unknown, string][] = [
  [() => pools(['x']), 'default address pool "x" is not an IPv4 subnet'],
  [
    () => pools(['10.0.0.0/16'], 8),
    'default address pool 10.0.0.0/16: invalid mask length 8: must be from 16 to 29',
  ],
  [
    () => pools(['10.0.0.0/8', '10.1.0.0/16']),
    'default address pools 10.0.0.0/8 and 10.1.0.0/16 overlap',
  ],
  [() => newDataPathPort(80), 'Datapath port number is not in valid range (1024-49151) : 80'],
  [() => spec({ nodeCertExpiryNs: 1 }), 'minimum certificate expiry time is: 1h0m0s'],
  [
    () => spec({ dispatcherHeartbeatNs: -1 }),
    'heartbeat time period cannot be a negative duration',
  ],
  [() => spec({ dispatcherHeartbeatNs: 1 }), 'heartbeat time period must be at least 100ms'],
  [() => spec({ labels: { ' ': 'x' } }), 'labels: a label key cannot be empty'],
  [
    () => spec({ imagePolicy: ImagePolicy.fromPartial({ keysPem: ['x'], repositories: [] }) }),
    'image policy: each key must be a PEM-encoded public key',
  ],
  [
    () => spec({ imagePolicy: ImagePolicy.fromPartial({ keysPem: [], repositories: ['web'] }) }),
    'image policy: repositories require a key or a vulnerability database',
  ],
  [
    () => spec({ imagePolicy: ImagePolicy.fromPartial({ vulnerabilityDb: 'osv.zip' }) }),
    'image policy: "osv.zip" is not an absolute path',
  ],
  [
    () =>
      spec({
        imagePolicy: ImagePolicy.fromPartial({ vulnerabilityDb: '/osv', leastSeverity: 'bad' }),
      }),
    'image policy: severity "bad" must be low, medium, high or critical, and requires a vulnerability database',
  ],
  [
    () =>
      spec({ imagePolicy: ImagePolicy.fromPartial({ keysPem: [SIGNER], repositories: ['a b'] }) }),
    'image policy: "a b" is not a valid repository pattern: use for example registry.example/*',
  ],
  [
    () =>
      spec({
        imagePolicy: ImagePolicy.fromPartial({ keysPem: Array(65).fill(SIGNER), repositories: [] }),
      }),
    'image policy: at most 64 keys and repositories are allowed',
  ],
];
for (const [make, message] of BAD) {
  test(`an invalid spec for a new cluster is rejected: ${message}`, (t) => {
    const error = t.throws(make, { message });
    t.true(isShoalError(error, 'invalid-argument'));
  });
}
