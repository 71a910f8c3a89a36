import test from 'ava';
import {
  cgroupLocation,
  cgroupPath,
} from '../../../../../agent/containers/runtime/cgroups/cgroup-location.ts';

test('cgroupLocation() uses the default parent, a custom parent or a systemd slice', (t) => {
  const place = (cgroupParent?: string) =>
    cgroupLocation({ id: 'c1', ...(cgroupParent && { cgroupParent }) }, '/shoal');
  t.deepEqual(place(), { path: '/shoal/c1', specified: '/shoal/c1', isScope: false });
  t.is(place('/mine').path, '/mine/c1');
  t.is(place('/mine.slice').path, '/mine.slice/c1');
  const slice = place('batch-night.slice');
  t.deepEqual(slice, {
    path: '/batch.slice/batch-night.slice/shoal-c1.scope',
    specified: 'batch-night.slice:shoal:c1',
    isScope: true,
  });
  t.is(cgroupPath(slice.specified), slice.path);
  t.is(cgroupPath('/mine/c1'), '/mine/c1');
});
