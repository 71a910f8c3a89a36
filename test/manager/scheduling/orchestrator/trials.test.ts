import test from 'ava';
import { Trials } from '../../../../manager/scheduling/orchestrator/trials.ts';
import type { ReadView } from '../../../../manager/store/types.ts';
import { type Service, type Task, TaskState } from '../../../../shared/gen/shoal/v1/objects.ts';
import { serviceFixture, taskFixture } from '../../../support/objects.ts';
import { partialFake } from '../../../support/partial-fake.ts';

const LABELS = { 'com.docker.stack.namespace': 'shop', 'shoal.lifecycle': 'compose' };
const WORKING = { ports: [80], working: { ports: [80] } };
const FAILING = { ports: [80], unresponsive: true, errorStatus: 500 };

const task = (specVersion: number, listeners = {}, state: TaskState = TaskState.RUNNING) =>
  taskFixture({ specVersion, status: { state, listeners } });

function assign(tasks: Task[], labels = {}, stack: Service[] = []) {
  const view = partialFake<ReadView>({
    get: () => undefined,
    countByKey: () => 0,
    byKey: ((table: string) => (table === 'service' ? stack : [])) as unknown as ReadView['byKey'],
    tasksOfService: () => tasks,
  });
  const serviceLabels = { ...LABELS, ...labels };
  return new Trials(view).assign(taskFixture({ specVersion: 3, serviceLabels }));
}

for (const [title, tasks, ports] of [
  ['a first version', [], undefined],
  ['a version after a working one', [task(2, WORKING)], [80]],
  ['a version after one that has stopped', [task(2, WORKING, TaskState.SHUTDOWN)], [80]],
  ['a second attempt', [task(1, WORKING), task(2, FAILING)], [80]],
  ['the replacement of a failing task', [task(2, WORKING), task(3, FAILING)], [80]],
  ['a version that has served', [task(2, WORKING), task(3, WORKING)], undefined],
  [
    'a version after one that never worked',
    [task(1, WORKING), task(2, { ports: [80] })],
    undefined,
  ],
] as const)
  test(`the trial of ${title} has the ports ${ports}`, (t) => {
    t.deepEqual(assign([...tasks]).trial?.workingPorts, ports && [...ports]);
  });

test('a canary has no trial', (t) => {
  t.is(assign([task(2, WORKING)], { 'shoal.update-canary': '1' }).trial, undefined);
});

test('a task is probed under a host name of its own stack', (t) => {
  const site = (stack: string, host: string) =>
    serviceFixture({
      spec: { labels: { 'com.docker.stack.namespace': stack, 'shoal.http.host': host } },
    });
  t.is(assign([], {}, [site('other', 'a.test'), site('shop', 'b.test')]).probeHost, 'b.test');
});
