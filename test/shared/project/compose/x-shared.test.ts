import test from 'ava';
import { foreignVolumeRefusals } from '../../../../shared/project/plan/plan-volumes.ts';
import { stackOf } from '../../../support/compose.ts';

test('x-shared marks the mounts of a volume, unless a mount sets the key itself', (t) => {
  const [service] = stackOf(`
services:
  web:
    image: web
    volumes:
      - uploads:/uploads
      - data:/data
      - /anonymous
      - {type: volume, source: uploads, target: /private, x-shared: false}
      - {type: bind, source: /srv/cache, target: /cache, x-shared: true}
volumes:
  uploads: {x-shared: true}
  data:
`).services;
  t.is(service?.Labels?.['stack.shared-mounts'], '/cache,/uploads');
});

test('x-shared must be a boolean', (t) => {
  const file =
    'services: {web: {image: web, volumes: ["data:/data"]}}\nvolumes: {data: {x-shared: often}}';
  t.throws(() => stackOf(file), { message: /volumes.data.x-shared/ });
});

test("a file that starts to write another stack's CSI volume as its own is refused", (t) => {
  const declaring = (mount: string, options: string) =>
    stackOf(`services: {db: {image: db, volumes: ["${mount}"]}}
volumes: {data: {name: live, ${options}}}`);
  const csi = 'driver: csi, x-cluster-spec: {group: g}';
  const own = declaring('data:/data', csi);
  const theirs = own.volumes.map((one) => ({
    ...one,
    Labels: { 'com.docker.stack.namespace': 'prod' },
  }));
  t.regex(foreignVolumeRefusals(own, theirs, []).join(), /another stack writes to volume live/);
  t.deepEqual(foreignVolumeRefusals(own, own.volumes, []), []);
  t.deepEqual(foreignVolumeRefusals(own, theirs, own.services), []);
  t.deepEqual(foreignVolumeRefusals(declaring('data:/data:ro', csi), theirs, []), []);
  t.deepEqual(foreignVolumeRefusals(declaring('data:/data', 'external: true'), theirs, []), []);
});
