import test from 'ava';
import { filtersOf } from '../../../../manager/scheduling/scheduler/filters.ts';
import { claimOf, MutableUsage } from '../../../../manager/scheduling/scheduler/usage.ts';
import type { Task } from '../../../../shared/gen/shoal/v1/objects.ts';
import { reasonText } from '../../../../shared/reasons/text.ts';
import { FEATURES } from '../../../../shared/version-gates/table.ts';
import { nodeFixture, taskFixture } from '../../../support/objects.ts';
import { addTestGates, PREVIOUS_RELEASE } from '../../../support/test-gates.ts';

addTestGates();

const INVENTORY = {
  addresses: ['10.0.0.1'],
  devices: ['/dev/dri/card0', '/dev/fuse'],
  cdiDevices: ['amd.com/gpu=0', 'example.com/fpga=left'],
};

const withLabel = (label: string, value: string) =>
  taskFixture({ spec: { container: { labels: { [`shoal.${label}`]: value } } } });
const withPort = (address: string) =>
  taskFixture({
    ports: [
      { name: address && `shoal:host-ip=${address}`, publishedPort: 80, publishMode: 'host' },
    ],
  });

/** Returns why a node rejects the task, or undefined if the task fits. */
function refusal(task: Task, description = {}, running: readonly Task[] = []): string | undefined {
  const usage = new MutableUsage();
  for (const each of running) usage.add(claimOf(each));
  const node = nodeFixture({
    description: { features: [...FEATURES], inventory: INVENTORY, ...description },
  });
  const failed = filtersOf(task).find((filter) => !filter.passes({ node, usage }));
  return failed && reasonText(failed.explain(1));
}

test('a task needs a node with its devices, GPUs and addresses', (t) => {
  for (const [task, reason] of [
    [withLabel('devices', '/dev/fuse:/dev/a,/dev/dri/,example.com/fpga=left'), undefined],
    [withLabel('devices', '/dev/loop0'), undefined],
    [withLabel('devices', '/dev/dr'), 'no device /dev/dr on 1 node'],
    [
      withLabel('devices', 'example.com/fpga=right'),
      'no CDI device example.com/fpga=right on 1 node',
    ],
    [withLabel('gpus', 'all'), undefined],
    [withLabel('gpus', '0,1'), 'no GPU 1 in a CDI file on 1 node'],
    [withPort('10.0.0.1,127.0.0.2,::1'), undefined],
    [withPort('10.0.0.2'), 'no address 10.0.0.2 on 1 node'],
  ] as const) {
    t.is(refusal(task), reason);
  }
  t.is(refusal(withLabel('gpus', 'all'), { inventory: {} }), 'no GPU in a CDI file on 1 node');
});

test('host-mode ports conflict only if their addresses overlap', (t) => {
  const fits = (a: string, b: string) => refusal(withPort(a), {}, [withPort(b)]) === undefined;
  t.true(fits('127.0.0.1', '10.0.0.1,::1'));
  t.false(fits('::1', '10.0.0.1,::1'));
  t.false(fits('', '127.0.0.1'));
  t.false(fits('127.0.0.1', ''));
});

test('a task with a gated feature needs a node that announces the feature', (t) => {
  const task = taskFixture({ serviceLabels: { 'test.managers': 'a' } });
  t.regex(refusal(task, PREVIOUS_RELEASE) ?? '', /9\.0\.0/);
  t.is(refusal(task, { features: [...FEATURES] }), undefined);
  t.is(refusal(taskFixture(), PREVIOUS_RELEASE), undefined);
});
