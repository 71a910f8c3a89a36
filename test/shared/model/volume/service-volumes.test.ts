import test from 'ava';
import { Node, Service, VolumeLocation } from '../../../../shared/gen/shoal/v1/objects.ts';
import { BINDS_LABEL, IMAGE_VOLUME_LABEL, STACK_LABEL } from '../../../../shared/labels/names.ts';
import {
  anonymousVolumeSource,
  bindVolumeName,
} from '../../../../shared/model/volume/derived-volumes.ts';
import { usesOfVolume } from '../../../../shared/model/volume/service-volumes.ts';

type Options = Readonly<{ replicas?: number; constraints?: string[]; labels?: object }>;

const [h1, h2] = ['h1', 'h2'].map((id) => Node.fromPartial({ id, description: { hostname: id } }));

function serviceOf(source: string, { replicas = 1, constraints = [], labels = {} }: Options = {}) {
  const mounts = [{ type: 'volume', source, target: '/data', volume: { labels: { ...labels } } }];
  return Service.fromPartial({
    spec: {
      name: 'app_db',
      labels: { [STACK_LABEL]: 'app', [BINDS_LABEL]: '[{"source":"./up","kind":"volume"}]' },
      mode: { $case: 'replicated', value: { replicas } },
      task: { container: { mounts }, placement: { constraints } },
    },
  });
}

/** Returns the nodes whose copy of the volume the service uses. */
function nodesUsed(service: Service, volume: string, recordedOn?: string) {
  const record = VolumeLocation.fromPartial({ volume, nodeId: recordedOn ?? '' });
  const locations =
    recordedOn === undefined ? [] : [{ ...record, bindings: [{ service: 'app_db', slot: 1 }] }];
  return [h1, h2]
    .filter((node) => usesOfVolume({ services: [service], locations }, volume, node).length > 0)
    .map((node) => node?.id);
}

test('usesOfVolume() returns the name that the Compose file has for each kind of volume', (t) => {
  const anonymous = anonymousVolumeSource('app', 'db', '/data');
  const described = (source: string, labels = {}) =>
    usesOfVolume(
      { services: [serviceOf(source, { labels })], locations: [] },
      source.replace('{{.Task.Slot}}', '1'),
    ).map(({ service, stack, kind, nameInFile }) => `${stack} ${service} ${kind} ${nameInFile}`);
  t.deepEqual(described('app_rows'), ['app app_db named rows']);
  t.deepEqual(described('external'), ['app app_db named external']);
  t.deepEqual(described(bindVolumeName('app', './up')), ['app app_db bind ./up']);
  t.deepEqual(described(anonymous), ['app app_db anonymous /data']);
  t.deepEqual(described(anonymous, { [IMAGE_VOLUME_LABEL]: '' }), ['app app_db image /data']);
});

test('usesOfVolume() counts only the recorded copy, also of a service without replicas', (t) => {
  t.deepEqual(nodesUsed(serviceOf('rows', { replicas: 0 }), 'rows', 'h2'), ['h2']);
  t.deepEqual(nodesUsed(serviceOf('rows'), 'rows', ''), []);
  t.deepEqual(nodesUsed(serviceOf('rows'), 'other'), []);
});

test('usesOfVolume() counts the copy of every eligible node until the replicas have records', (t) => {
  t.deepEqual(nodesUsed(serviceOf('rows', { replicas: 2 }), 'rows'), ['h1', 'h2']);
  t.deepEqual(nodesUsed(serviceOf('rows', { replicas: 2 }), 'rows', 'h2'), ['h2']);
  const constraints = ['node.hostname==h1'];
  t.deepEqual(nodesUsed(serviceOf('rows', { replicas: 2, constraints }), 'rows'), ['h1']);
});

test('usesOfVolume() expands the slot and the node in a name', (t) => {
  const slotted = (replicas: number) => serviceOf('rows-{{.Task.Slot}}', { replicas });
  t.deepEqual(nodesUsed(slotted(2), 'rows-2', 'h1'), ['h1']);
  t.deepEqual(nodesUsed(slotted(2), 'rows-3', 'h1'), []);
  t.deepEqual(nodesUsed(slotted(0), 'rows-3', 'h1'), ['h1']);
  t.deepEqual(nodesUsed(serviceOf('rows-{{.Node.Hostname}}'), 'rows-h2'), ['h2']);
});
