import test from 'ava';
import { StopBudget } from '../../../manager/safety/availability.ts';
import { grantStop } from '../../../manager/safety/grant.ts';
import { rebootRefusal } from '../../../manager/safety/reboot.ts';
import { StoreOccupancy } from '../../../manager/scheduling/scheduler/occupancy.ts';
import { NodeState, type Service } from '../../../shared/gen/shoal/v1/objects.ts';
import { AVAILABILITY_GROUP_LABEL, STACK_LABEL } from '../../../shared/labels/names.ts';
import { applyDirect } from '../../support/store.ts';
import { hosts, member, type Objects, readyOn, replicas, type Spec, storeOf } from './support.ts';

const h3Down = { node: hosts({ h3: { status: { state: NodeState.DOWN } } }) };
const labeled = (stack: string, group: string): Spec => ({
  labels: { [STACK_LABEL]: stack, [AVAILABILITY_GROUP_LABEL]: group },
});
const pinned = (nodeId: string): Spec => ({
  task: { container: { image: 'db:1' }, placement: { constraints: [`node.id==${nodeId}`] } },
});

/** Three members, each with a ready task on its node unless it has no replica. */
function groupOf(specs: readonly Spec[] = [], objects: Objects = {}, nodeIds = ['h1', 'h2', 'h3']) {
  const service = [1, 2, 3].map((number) => member(number, specs[number - 1]));
  const isStopped = ({ spec }: Service) =>
    spec?.mode?.$case === 'replicated' && spec.mode.value.replicas === 0;
  const task = service.flatMap((one, i) =>
    isStopped(one) ? [] : readyOn(one, nodeIds.slice(i, i + 1)),
  );
  const store = storeOf({ service, task, ...objects });
  const grantOn = (nodeId: string) => grantStop(store, 'reboot', [...store.tasksOfNode(nodeId)]);
  return { store, service, task, grantOn };
}

test('a member cannot stop while another is down', (t) => {
  t.is(groupOf().grantOn('h1').refusal, undefined);
  t.truthy(groupOf([], h3Down).grantOn('h1').refusal);
});

for (const [name, spec] of Object.entries({
  'another stack': labeled('other', 'db'),
  'another group': labeled('app', 'other'),
  'no stack': { labels: { [AVAILABILITY_GROUP_LABEL]: 'db' } },
  'no replica': replicas(0),
})) {
  test(`a service with ${name} does not count`, (t) => {
    t.is(groupOf([{}, {}, spec], h3Down).grantOn('h1').refusal, undefined);
  });
}

test('two members on one node cannot stop together', (t) => {
  const { store, grantOn } = groupOf([], {}, ['h1', 'h1', 'h2']);
  t.truthy(grantOn('h1').refusal);
  t.truthy([...store.all('node')].some((node) => rebootRefusal(store, node, [])));
});

test('a reboot is exempt only if no member can run on another node', (t) => {
  t.truthy(groupOf(['h1', 'h2', 'h3'].map(pinned), h3Down).grantOn('h1').refusal);
  const together = ['h1', 'h1', 'h1'];
  t.is(groupOf(together.map(pinned), {}, together).grantOn('h1').refusal, undefined);
});

test('of two permissions for different members, only the first commits', (t) => {
  const { store, grantOn } = groupOf([], {});
  const [first = [], second = []] = ['h1', 'h2'].map((id) => [...(grantOn(id).actions ?? [])]);
  t.true(first.some(({ action }) => action?.$case === 'expect'));
  applyDirect(store, first);
  const versions = () => [...store.all('service')].map(({ meta }) => meta?.version);
  const before = versions();
  applyDirect(store, second);
  t.not(second.length, 0);
  t.deepEqual(versions(), before);
});

test('a member on a silent node does not count as ready', (t) => {
  const { store, service, task } = groupOf();
  const presence = { isConfirmed: ({ nodeId }: { nodeId: string }) => nodeId !== 'h3' };
  const budgets = service.slice(0, 1).map((one) => new StopBudget(store, one, presence));
  t.true(budgets.every((budget) => budget.refusal('update', task.slice(0, 1)) !== undefined));
});

test('the preemption of one member uses the budget of all', (t) => {
  const { store, service, task } = groupOf();
  const occupancy = new StoreOccupancy(store, { priorityOf: () => 0, leastPriority: 0 });
  const spare = () => service.map(({ id }) => occupancy.spareOf(id));
  t.deepEqual(spare(), [1, 1, 1]);
  for (const one of task.slice(0, 1)) occupancy.stopped(one);
  t.deepEqual(spare(), [0, 0, 0]);
});
