import test from 'ava';
import type { ServiceSpecJson } from '../../../../shared/docker/api/service-spec.ts';
import { AVAILABILITY_GROUP_LABEL } from '../../../../shared/labels/names.ts';
import {
  groupDiscoveryNotes,
  groupSuggestions,
  misspelledGroupNotes,
} from '../../../../shared/project/resolve/availability-groups.ts';

const VOLUME = { Type: 'volume', Source: 'data', Target: '/data' };
const GROUPED = { Labels: { [AVAILABILITY_GROUP_LABEL]: 'etcd' } };

function service(key: string, Image = 'etcd:3', mount: object = {}): ServiceSpecJson {
  const ContainerSpec = { Image, Mounts: [{ ...VOLUME, ...mount }] };
  return { Name: `app2_${key}`, Mode: { Replicated: {} }, TaskTemplate: { ContainerSpec } };
}

const suggestions = (...services: ServiceSpecJson[]) =>
  groupSuggestions('app2', services, new Set(services.map(({ Name }) => Name)));

test('numbered services with one image and data get a suggestion', (t) => {
  const bind = { Type: 'bind', Source: '/srv/etcd' };
  const digest = `etcd:3@sha256:${'a'.repeat(64)}`;
  t.deepEqual(
    suggestions(service('etcd-2'), service('etcd-1', digest), service('etcd-10', 'etcd:3', bind)),
    [
      'app2_etcd-1, app2_etcd-10 and app2_etcd-2 have one image and data, and a deployment stops them together: if they are members of one cluster, add "x-availability-group: etcd" to each',
    ],
  );
});

for (const [name, other] of Object.entries({
  'another name': service('cache2'),
  'no number': service('etcd'),
  'another image': service('etcd2', 'etcd:4'),
  'a read-only volume': service('etcd2', 'etcd:3', { ReadOnly: true }),
  'a system path': service('etcd2', 'etcd:3', { Type: 'bind', Source: '/etc/localtime' }),
  'a group': { ...service('etcd2'), ...GROUPED },
  'the mode of a job': { ...service('etcd2'), Mode: { ReplicatedJob: {} } },
})) {
  test(`a second service with ${name} causes no suggestion`, (t) => {
    t.deepEqual(suggestions(service('etcd1'), other), []);
  });
}

test('a deployment that changes none of the services does not repeat the suggestion', (t) => {
  t.deepEqual(groupSuggestions('app2', [service('etcd1'), service('etcd2')], new Set()), []);
});

test('a new member with a health check and a virtual IP gets a warning', (t) => {
  const plain = { ...service('etcd1'), ...GROUPED };
  const ContainerSpec = { Image: 'etcd:3', Healthcheck: { Test: ['CMD', 'check'] } };
  const checked = { ...plain, TaskTemplate: { ContainerSpec } };
  t.regex(groupDiscoveryNotes([checked], [service('etcd1')]).join(), /app2_etcd1 .* dnsrr/);
  t.deepEqual(groupDiscoveryNotes([checked], [checked]), []);
  t.deepEqual(
    groupDiscoveryNotes([plain, { ...checked, EndpointSpec: { Mode: 'dnsrr' } }], []),
    [],
  );
});

const member = (key: string, group = 'etcd') => ({
  ...service(key),
  Labels: { [AVAILABILITY_GROUP_LABEL]: group },
});

test('a new group of one gets a warning if its name resembles that of a larger group', (t) => {
  const misspelled = [member('a'), member('b'), member('c', 'etdc')];
  t.deepEqual(misspelledGroupNotes(misspelled, []), [
    'app2_c is the only member of availability group etdc: did you mean etcd?',
  ]);
  t.deepEqual(misspelledGroupNotes(misspelled, misspelled), []);
  t.deepEqual(misspelledGroupNotes([member('a'), member('b'), member('c', 'redis')], []), []);
  t.deepEqual(misspelledGroupNotes([member('a', 'shard1'), member('b', 'shard2')], []), []);
});
