import test from 'ava';
import { controllersOf } from '../../../../manager/scheduling/volumes/drivers.ts';
import { routeOf } from '../../../../manager/scheduling/volumes/steps.ts';
import { Node, NodeState, Volume, VolumeClaim } from '../../../../shared/gen/shoal/v1/objects.ts';
import { nodeFixture, serviceFixture, taskSpecFixture } from '../../../support/objects.ts';
import { storeFixture } from '../../../support/store.ts';

const at = (host: string) => ({ segments: { host } });
const ON_A = { info: { accessible: [at('a')] } };
const SOURCE = Volume.fromPartial({ id: 'source', spec: { name: 'source' }, ...ON_A });

/** Each node is its own topology. Its parts are `c` for a controller, `n` for a node service and `o` if it is outward only. */
async function cluster(parts: Readonly<Record<string, string>>, types: readonly string[]) {
  const node = Object.entries(parts).map(([id, has]) => {
    const service = has.includes('n') ? { nodeId: id, topology: at(id) } : undefined;
    const csi = has ? [{ name: 'd', controller: has.includes('c'), node: service }] : [];
    const status = { state: NodeState.READY };
    const description = { storage: { csi }, inboundProblem: has.includes('o') ? 'NAT' : undefined };
    return Node.fromPartial({ ...nodeFixture({ id, status }), description });
  });
  const service = types.map((text) => {
    const [type = '', mode, ...constraints] = text.split(' ');
    const labels = { 'shoal.csi.id': 'd', 'shoal.csi.type': type };
    const task = taskSpecFixture({ placement: { constraints } });
    const global = mode === 'global' && ({ mode: { $case: 'global', value: {} } } as const);
    return serviceFixture({ id: type, spec: { name: type, labels, task, ...global } });
  });
  return (await storeFixture({ node, service, volume: [SOURCE] })).store;
}

test('only a central controller receives the calls for a volume on another node', async (t) => {
  for (const [parts, services, expected] of [
    [{ a: 'cn', b: 'cn' }, ['monolith global'], ['a']],
    [{ a: '', b: 'cn' }, ['monolith global'], []],
    [{ a: '', b: 'cn' }, [], []],
    [{ a: 'n', b: 'cn' }, ['controller global', 'node global'], []],
    [{ a: 'n', b: 'cn' }, ['controller replicated', 'node global'], ['b']],
    [{ a: 'n', b: 'cn' }, ['controller global node.role==manager', 'node global'], ['b']],
    [{ a: '', b: 'cn' }, ['monolith replicated', 'node global'], ['b']],
  ] as const) {
    const store = await cluster(parts, services);
    for (const pending of [
      ON_A,
      { createTopology: at('a') },
      { spec: { requisite: [at('a')] } },
      { spec: { source: { volume: 'source' } } },
    ]) {
      const spec = { driver: 'd', ...('spec' in pending && pending.spec) };
      const nodes = controllersOf(store, Volume.fromPartial({ ...pending, spec }));
      const ids = nodes.map(({ node }) => node.id);
      t.deepEqual(ids, [...expected], JSON.stringify([parts, services, pending]));
    }
  }
});

test('a controller on an outward-only node is called last, unless its node has the volume', async (t) => {
  const store = await cluster({ a: 'cno', b: 'cn', c: 'cn' }, ['monolith global']);
  const orderOf = (id: string, more = {}) =>
    controllersOf(store, Volume.fromPartial({ id, spec: { driver: 'd' }, ...more }))
      .map(({ node }) => node.id)
      .join('');
  t.deepEqual(
    ['0', '1', '2'].map((id) => orderOf(id)),
    ['bca', 'cba', 'bca'],
  );
  t.is(orderOf('0', ON_A), 'a');
});

test('a volume that is attached by its id needs a controller only if one is deployed', async (t) => {
  const labels = { 'shoal.volume.existing-id': 'share' };
  const volume = Volume.fromPartial({ spec: { driver: 'd', labels }, info: { volumeId: 'share' } });
  for (const [services, claim, expected] of [
    [['node global'], {}, 'skip'],
    [['node global', 'controller replicated'], {}, 'blocked'],
    [['node global'], { publishContext: { device: 'x' } }, 'blocked'],
    [['node global'], { fencedBy: 'detach' }, 'blocked'],
  ] as const) {
    const step = { kind: 'unpublish', claim: VolumeClaim.fromPartial(claim) } as const;
    t.is(routeOf(await cluster({ a: 'n' }, services), volume, step).kind, expected);
  }
});
