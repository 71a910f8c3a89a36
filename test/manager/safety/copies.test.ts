/** Tests which copy of a volume a task can start on, and which copies a node has to keep. */
import test from 'ava';
import { setOfLocation } from '../../../manager/model/volumes/locations/volume-set.ts';
import { homeOf } from '../../../manager/safety/home.ts';
import { isNeededCopy } from '../../../manager/safety/needed-copies.ts';
import { reinstated, retiredHoldOf } from '../../../manager/safety/retired-data.ts';
import { unrestoredMount } from '../../../manager/safety/unrestored.ts';
import {
  type Mount,
  NodeState,
  Release,
  Service,
  VolumeLocation,
} from '../../../shared/gen/shoal/v1/objects.ts';
import { PLACE_VOLUME_LABEL, STACK_LABEL } from '../../../shared/labels/names.ts';
import { formerCopy } from '../../support/copies.ts';
import { clusterFixture, serviceFixture, taskOf } from '../../support/objects.ts';
import {
  bind,
  hosts,
  type NodeFields,
  type Objects,
  replicas,
  type Spec,
  storeOf,
  volume,
} from './support.ts';

const serviceWith = (mounts: Mount[], spec: Spec = {}) =>
  serviceFixture({
    id: spec.name ?? 'db',
    spec: { name: 'db', task: { container: { image: 'db:1', mounts } }, ...spec },
  });
type LocationFields = Parameters<typeof VolumeLocation.fromPartial>[0];
const locationOf = (name: string, nodeId: string, fields: LocationFields = {}) =>
  VolumeLocation.fromPartial({
    id: name,
    volume: name,
    nodeId,
    nodeName: nodeId,
    bindings: [{ service: 'db', slot: 1 }],
    ...fields,
  });
const identityOf = (identity: NonNullable<LocationFields['identity']>) =>
  VolumeLocation.fromPartial({ id: `data:${identity.name}`, identity });

// ---- The node with the data ----

/** Returns the node on which a service with a volume on h1 starts, or else the kind of its home. */
function homeWith(policy: string, h1: NodeFields | 'removed', fields: LocationFields = {}) {
  const service = serviceWith([volume('data')], { labels: { [PLACE_VOLUME_LABEL]: policy } });
  const node = h1 === 'removed' ? hosts().slice(1) : hosts({ h1 });
  const location = locationOf('data', 'h1', fields);
  const view = storeOf({ node, service: [service], location: [location] });
  const home = homeOf(view, setOfLocation(view, location));
  return home.kind === 'node' ? home.nodeId : home.kind;
}
const DOWN = { status: { state: NodeState.DOWN } };
const POLICIES = ['prefer', 'follow', 'require'];

test('a task starts on the node with its data, and without the data only under the policy prefer', (t) => {
  const homes = (h1: NodeFields | 'removed') => POLICIES.map((policy) => homeWith(policy, h1));
  t.deepEqual(homes({}), ['h1', 'h1', 'h1']);
  t.deepEqual(homes(DOWN), ['anywhere', 'wait', 'wait']);
  t.deepEqual(homes('removed'), ['anywhere', 'wait', 'wait']);
});

test('even the policy prefer waits for a node that is expected back with the data', (t) => {
  const move = { id: 'm', toNodeId: 'h2' };
  t.is(homeWith('prefer', { ...DOWN, spec: { keepVolumes: true } }), 'wait');
  t.is(homeWith('prefer', DOWN, { isArriving: true }), 'wait');
  t.is(homeWith('prefer', DOWN, { move }), 'wait');
  t.is(homeWith('prefer', 'removed', { move }), 'anywhere');
});

test('a task waits while its volumes are on different nodes', (t) => {
  const location = locationOf('data', 'h1');
  const service = [serviceWith([volume('data'), { ...volume('log'), target: '/log' }])];
  const view = storeOf({ service, location: [location, locationOf('log', 'h2')] });
  t.deepEqual(homeOf(view, setOfLocation(view, location)), {
    kind: 'wait',
    reason: 'volume data is on h1, but volume log is on h2',
  });
});

// ---- The original of a transfer ----

function isHeld(
  copy: Readonly<{ source: string; subpath?: string; isShared?: boolean }>,
  service: Service,
) {
  const retired = [{ nodeIds: ['h1'], services: ['db'], ...copy }];
  const view = storeOf({ location: [identityOf({ name: 'new', stack: 'shop', retired })] });
  return retiredHoldOf(view, [taskOf(service)])?.code === 'data-retired';
}

test('a task does not start on a retired copy, unless it also mounts the current one', (t) => {
  const copy = { source: 'old', subpath: 'db' };
  t.true(isHeld(copy, serviceWith([volume('old', { subpath: 'db' })])));
  t.true(isHeld(copy, serviceWith([volume('old', { subpath: './db/base' })])));
  t.true(isHeld(copy, serviceWith([volume('old')])));
  t.false(isHeld(copy, serviceWith([volume('old', { subpath: 'uploads' })])));
  t.false(isHeld(copy, serviceWith([volume('old'), volume('new')])));
  t.false(isHeld(copy, serviceWith([volume('new')])));
  t.true(isHeld({ source: 'old-1' }, serviceWith([volume('old-{{.Task.Slot}}')])));
});

test('a retired copy holds other services unless they have shared it, or mean the path of another stack', (t) => {
  const other = (mount: Mount, stack: string) =>
    serviceWith([mount], { name: 'other', labels: { [STACK_LABEL]: stack } });
  t.true(isHeld({ source: 'old' }, other(volume('old'), 'blog')));
  t.false(isHeld({ source: 'old', isShared: true }, other(volume('old'), 'shop')));
  t.true(isHeld({ source: '/srv/db' }, other(bind('/srv/db'), 'shop')));
  t.false(isHeld({ source: '/srv/db' }, other(bind('/srv/db'), 'blog')));
  t.false(isHeld({ source: '/srv/db' }, other(bind('/srv'), 'shop')));
  t.false(isHeld({ source: '/srv/db' }, serviceWith([bind('/')])));
});

test('reinstating a copy leaves the other copies retired', (t) => {
  const location = [
    identityOf({ name: 'new', retired: [{ source: 'old' }, { source: 'older' }] }),
    identityOf({ name: 'other', retired: [{ source: 'older' }] }),
  ];
  const changed = reinstated(storeOf({ location }), 'old');
  t.deepEqual(
    changed.map(({ name, retired }) => [name, retired.map(({ source }) => source)]),
    [['new', ['older']]],
  );
});

// ---- Recovery ----

test('only a held service can newly mount a volume that a recovery has not restored', (t) => {
  const held = { ...serviceWith([volume('data')]), hold: Service.fromPartial({ hold: {} }).hold };
  const refusal = (isFinished: boolean, source: string, live?: Service) => {
    const view = storeOf({
      cluster: [clusterFixture({ recovery: { isFinished } })],
      service: [held],
    });
    return unrestoredMount(view, serviceWith([volume(source)]).spec, live);
  };
  t.regex(refusal(false, 'data') ?? '', /^volume data may not be restored yet/);
  t.truthy(refusal(false, 'data', serviceWith([])));
  t.regex(refusal(true, 'data') ?? '', /shoal backup release db/);
  t.is(refusal(false, 'other'), undefined);
  t.is(refusal(false, 'data', serviceWith([volume('data')])), undefined);
  t.is(refusal(false, 'data', { ...serviceWith([]), hold: held.hold }), undefined);
});

// ---- Pruning ----

/** Returns the nodes that have to keep their copy of a volume. */
function keepers(objects: Objects, name = 'data'): string[] {
  const view = storeOf(objects);
  return ['h1', 'h2', 'h3'].filter((nodeId) => isNeededCopy(view, name, nodeId));
}

test("a prune keeps a service's data, also of a removed slot and on the node that it has left", (t) => {
  const service = [serviceWith([volume('data')])];
  t.deepEqual(keepers({}), []);
  t.deepEqual(keepers({ service }), ['h1', 'h2', 'h3'], 'no location is recorded');
  t.deepEqual(keepers({ service, location: [locationOf('data', 'h1')] }), ['h1']);
  const moved = [locationOf('data', 'h1'), formerCopy(locationOf('data', 'h1'), 'h2')];
  t.deepEqual(keepers({ service, location: moved }), ['h1', 'h2']);
  t.deepEqual(keepers({ location: moved }), []);
  const scaledDown = [serviceWith([volume('data-{{.Task.Slot}}')], replicas(1))];
  const location = [locationOf('data-3', 'h3', { bindings: [{ service: 'db', slot: 3 }] })];
  t.deepEqual(keepers({ service: scaledDown, location }, 'data-3'), ['h3']);
});

test('a prune keeps the content that a replacement has set aside, unless it belonged to a service', (t) => {
  const kept = (fields: object) => {
    const volumes = [{ volume: 'data', nodeId: 'h1', setAside: 'aside', ...fields }];
    const cluster = [clusterFixture({ volumeReplacements: [{ phase: 'done', volumes }] })];
    return keepers({ cluster }, 'aside');
  };
  t.deepEqual(kept({ isStandalone: true }), ['h1']);
  t.deepEqual(kept({ locationId: 'data' }), []);
  t.deepEqual(kept({ isStandalone: false }), []);
});

test('a prune keeps both ends of a copy while its release is in progress', (t) => {
  const carries = [{ nodeId: 'h2', from: { source: 'old' }, to: { source: 'new' } }];
  const kept = (state: string) =>
    ['old', 'new', 'other'].map((name) =>
      keepers({ release: [Release.fromPartial({ id: 'r', state, carries })] }, name),
    );
  t.deepEqual(kept('deploying'), [['h2'], ['h2'], []]);
  t.deepEqual(kept('failed'), [[], [], []]);
});

test('a prune keeps the copy on which a replica has run, while its service mounts the volume', (t) => {
  const location = [
    locationOf('data', 'h1'),
    locationOf('data', 'h3', { id: 'idle', bindings: [{ service: 'db', slot: 0 }] }),
  ];
  const kept = (...mounts: Mount[]) => keepers({ location, service: [serviceWith(mounts)] });
  t.deepEqual(kept(volume('log'), volume('data')), ['h1', 'h3']);
  t.deepEqual(kept(volume('log')), []);
});

test('a prune keeps the current copy of a service that waits at the retired one', (t) => {
  const location = [identityOf({ name: 'data', retired: [{ source: 'old', services: ['db'] }] })];
  t.deepEqual(keepers({ location, service: [serviceWith([volume('old')])] }), ['h1', 'h2', 'h3']);
  t.deepEqual(keepers({ location, service: [serviceWith([])] }), []);
});

test('a prune keeps the volumes of an unfinished replacement, and the content for a revert of the last one', (t) => {
  const service = [serviceWith([volume('data')])];
  const [older, newer] = ['data-outdated-20260101-0000', 'data-outdated-20260102-0000'];
  const kept = (phase: string, name: string) => {
    const volumes = (setAside: string) => [
      { volume: 'data', nodeId: 'h1', fromVolume: 'source', setAside },
    ];
    const volumeReplacements = [
      { id: '1', phase: 'done', volumes: volumes(older) },
      { id: '2', phase, volumes: volumes(newer) },
    ];
    const location = [locationOf('data', 'h1')];
    return keepers({ service, location, cluster: [clusterFixture({ volumeReplacements })] }, name);
  };
  const names = ['source', older, newer];
  t.deepEqual(
    names.map((name) => kept('stopping', name)),
    [['h1'], ['h1'], ['h1']],
  );
  t.deepEqual(
    names.map((name) => kept('done', name)),
    [[], [], ['h1']],
  );
  t.deepEqual(
    names.map((name) => kept('failed', name)),
    [[], ['h1'], []],
  );
});
