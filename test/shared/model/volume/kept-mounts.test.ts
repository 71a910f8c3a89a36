import test from 'ava';
import { Mount, TaskSpec } from '../../../../shared/gen/shoal/v1/objects.ts';
import { IMAGE_VOLUME_LABEL, PLACE_VOLUME_LABEL } from '../../../../shared/labels/names.ts';
import { anonymousVolumeSource } from '../../../../shared/model/volume/derived-volumes.ts';
import {
  isKeptMount,
  keepingMounts,
  keptMountOf,
  taskSpecOf,
  withKeptMounts,
} from '../../../../shared/model/volume/kept-mounts.ts';
import { volumeKindOf } from '../../../../shared/model/volume/service-volumes.ts';
import { serviceFixture } from '../../../support/objects.ts';

const OWNER = { serviceId: 's1', serviceName: 'app_web', serviceLabels: {} };
const [IMAGE, LISTED] = [keptMountOf(OWNER, '/data', true), keptMountOf(OWNER, '/data', false)];
const NAMED = anonymousVolumeSource('app', 'web', '/data');

const specOf = (...mounts: object[]) =>
  TaskSpec.fromPartial({
    container: { mounts: mounts.map((one) => ({ type: 'volume', target: '/data', ...one })) },
  });

test('a kept mount replaces only an anonymous volume, and that of an image fills a free path', (t) => {
  const ofImage = { source: NAMED, volume: { labels: { [IMAGE_VOLUME_LABEL]: 'true' } } };
  const cases: [string, TaskSpec, Mount, string[]][] = [
    ['no mount', specOf(), IMAGE, ['kept image']],
    ['a removed anonymous volume', specOf(), LISTED, []],
    ['an anonymous volume', specOf({ target: '/data/' }), LISTED, ['kept anonymous']],
    ['a VOLUME that is listed now', specOf({}), IMAGE, ['kept anonymous']],
    ['a name from a deployment', specOf({ source: NAMED }), LISTED, ['kept anonymous']],
    ['a VOLUME that is no longer listed', specOf(ofImage), LISTED, ['kept image']],
    ['a named volume', specOf({ source: 'rows' }), IMAGE, ['named']],
    ['a tmpfs', specOf({ type: 'tmpfs' }), IMAGE, ['named']],
    ['a driver', specOf({ volume: { driver: 'sshfs' } }), LISTED, ['named']],
    ['another path', specOf({ target: '/other' }), IMAGE, ['named', 'kept image']],
  ];
  for (const [title, spec, kept, expected] of cases) {
    const result = withKeptMounts(spec, [kept]);
    const kinds = (result?.container?.mounts ?? []).map(
      (one) =>
        `${isKeptMount(one) && one.source === kept.source ? 'kept ' : ''}${volumeKindOf(one)}`,
    );
    t.deepEqual(kinds, expected, title);
    t.deepEqual(withKeptMounts(result, [kept]), result, title);
  }
});

test('the result does not depend on the order in which a task has got its kept mounts', (t) => {
  const other = keptMountOf(OWNER, '/other', true);
  const all = [IMAGE, other];
  t.deepEqual(
    withKeptMounts(withKeptMounts(specOf(), [other]), all),
    withKeptMounts(specOf(), all),
  );
});

test('a service that is created again, or that has only caches, starts without the data', (t) => {
  t.not(keptMountOf({ ...OWNER, serviceId: 's2' }, '/data', true).source, IMAGE.source);
  const mountsWith = (labels: Record<string, string>) => {
    const service = serviceFixture({ spec: { labels, task: specOf() } });
    return taskSpecOf(keepingMounts(service, [IMAGE]))?.container?.mounts;
  };
  t.deepEqual(mountsWith({}), [Mount.fromPartial(IMAGE)]);
  t.deepEqual(mountsWith({ [PLACE_VOLUME_LABEL]: 'ignore' }), []);
});
