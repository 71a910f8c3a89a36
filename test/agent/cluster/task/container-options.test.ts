import test from 'ava';
import { withContainerOptions } from '../../../../agent/cluster/task/container-options.ts';
import { containerConfig } from '../../../support/container-config.ts';
import { taskFixture } from '../../../support/objects.ts';

const taskWith = (labels: Record<string, string>) =>
  taskFixture({ spec: { container: { labels } } });

test("the labels of a task's image grant nothing", (t) => {
  const fromImage = containerConfig('true', {
    labels: { 'shoal.privileged': 'true', 'shoal.pid': 'host' },
  });
  const config = withContainerOptions(fromImage, taskWith({ 'shoal.ipc': 'host' }));
  t.deepEqual([config.security, config.namespaces], [undefined, { ipc: 'host' }]);
});

test('options are added to the security settings, block volumes and reserved devices', (t) => {
  const block = { source: '/dev/drbd1', target: '/dev/data', access: 'rw' };
  const reserved = [{ kind: 'cdi_gpu', name: 'nvidia.com/gpu=1' }];
  const plain = containerConfig('true', {
    security: { noNewPrivileges: true },
    devices: { mappings: [block], rules: [], cdi: [], gpus: [], reserved },
  });
  const labels = { 'shoal.privileged': 'true', 'shoal.devices': '/dev/fuse,a.com/b=c' };
  const { security, devices } = withContainerOptions(plain, taskWith(labels));
  t.deepEqual(security, { noNewPrivileges: true, privileged: true });
  t.deepEqual(devices, {
    mappings: [block, { source: '/dev/fuse', target: '/dev/fuse', access: 'rwm' }],
    rules: [],
    cdi: ['a.com/b=c'],
    gpus: [],
    reserved,
  });
});
