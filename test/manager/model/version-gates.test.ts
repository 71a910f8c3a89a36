import test from 'ava';
import {
  checkFeature,
  checkVersionGates,
  FORMAT_FEATURE,
} from '../../../manager/model/version-gates.ts';
import { requireAction, updateAction } from '../../../manager/store/tables.ts';
import {
  NodeDescription,
  NodeRole,
  ServiceSpec,
  StoreObject,
} from '../../../shared/gen/shoal/v1/objects.ts';
import { FEATURES } from '../../../shared/version-gates/table.ts';
import { controlFixture } from '../../support/control.ts';
import { nodeFixture } from '../../support/objects.ts';
import { addTestGates, ON_MANAGERS, PREVIOUS_RELEASE } from '../../support/test-gates.ts';

addTestGates();

type Labels = Record<string, string>;

const CURRENT = { ...PREVIOUS_RELEASE, features: [...FEATURES] };
const REJECTION = {
  code: 'failed-precondition',
  message: /^cannot use the label test\.\w+: (manager|node) h2 runs Shoal 0\.7\.0/,
};

async function setUp(description: object, role: NodeRole = NodeRole.MANAGER) {
  const node = nodeFixture({ spec: { role }, description });
  const fixture = await controlFixture({ node: [node] });
  const { store, writer } = fixture;
  const stored = () => store.get('node', node.id) ?? node;
  return {
    ...fixture,
    downgrade: () =>
      writer.write([
        updateAction('node', {
          ...stored(),
          description: NodeDescription.fromPartial(PREVIOUS_RELEASE),
        }),
      ]),
    promote: () =>
      fixture.updateObject('node', node.id, stored().meta?.version ?? 0, {
        spec: { ...node.spec, role: NodeRole.MANAGER },
      }),
    putService(labels: Labels): Promise<unknown> {
      const spec = { name: 'web', labels };
      const known = store.byName('service', 'web');
      return known
        ? fixture.updateService(known.id, known.meta?.version, spec)
        : fixture.createService(spec);
    },
    createFile($case: 'secret' | 'config', labels: Labels): Promise<unknown> {
      const value = { spec: { name: 'file', labels, data: Buffer.from('a') } };
      return fixture.create(StoreObject.fromPartial({ kind: { $case, value } }));
    },
  };
}

type Write = (fixture: Awaited<ReturnType<typeof setUp>>, labels: Labels) => Promise<unknown>;

const WRITES: Readonly<Record<string, Write>> = {
  service: ({ putService }, labels) => putService(labels),
  network: ({ createNetwork }, labels) => createNetwork({ name: 'net', labels }),
  secret: ({ createFile }, labels) => createFile('secret', labels),
  config: ({ createFile }, labels) => createFile('config', labels),
};

for (const [kind, write] of Object.entries(WRITES)) {
  test(`a ${kind} can use a feature only if the required nodes support it`, async (t) => {
    const [onManagers, onNodes] = [{ 'test.managers': 'a' }, { 'test.nodes': 'a' }];
    await t.throwsAsync(write(await setUp(PREVIOUS_RELEASE), onManagers), REJECTION);
    await t.throwsAsync(write(await setUp(PREVIOUS_RELEASE, NodeRole.WORKER), onNodes), REJECTION);
    await write(await setUp(PREVIOUS_RELEASE, NodeRole.WORKER), onManagers);
    await write(await setUp(CURRENT), { ...onManagers, ...onNodes });
  });
}

test('checkFeature() rejects a feature while a manager lacks it', async (t) => {
  const { store, downgrade } = await setUp(CURRENT);
  t.notThrows(() => checkFeature(store, ON_MANAGERS));
  await downgrade();
  t.throws(() => checkFeature(store, ON_MANAGERS), REJECTION);
});

test('a feature that is already in use can be kept and turned off, but not changed', async (t) => {
  const { putService, downgrade } = await setUp(CURRENT);
  await putService({ 'test.nodes': 'a' });
  await downgrade();
  await putService({ 'test.nodes': 'a', team: 'shop' });
  await t.throwsAsync(putService({ 'test.nodes': 'b' }), REJECTION);
  await putService({});
});

test('a feature that Raft entries require is checked in every write', async (t) => {
  const { store, putService, downgrade } = await setUp(CURRENT);
  const labels = { 'test.managers': 'a', 'test.nodes': 'a' };
  const spec = ServiceSpec.fromPartial({ labels });
  t.deepEqual(checkVersionGates(store, 'service', spec, spec), [requireAction(ON_MANAGERS)]);
  await putService(labels);
  await downgrade();
  await t.throwsAsync(putService({ ...labels, team: 'shop' }), REJECTION);
  await putService({});
});

test('an older worker is promoted only while the cluster uses no feature that it lacks', async (t) => {
  const features = [...PREVIOUS_RELEASE.features, FORMAT_FEATURE];
  const { putService, promote } = await setUp({ ...PREVIOUS_RELEASE, features }, NodeRole.WORKER);
  await putService({ 'test.managers': 'a' });
  await t.throwsAsync(promote(), {
    code: 'failed-precondition',
    message: /^cannot promote node h2: it runs Shoal 0\.7\.0, and the cluster uses the label test/,
  });
  await putService({});
  await t.notThrowsAsync(promote());
});

test('a worker of the previous release is not promoted in a migrated cluster', async (t) => {
  const { promote } = await setUp(PREVIOUS_RELEASE, NodeRole.WORKER);
  await t.throwsAsync(promote(), {
    code: 'failed-precondition',
    message: /^cannot promote node h2: it runs Shoal 0\.7\.0, and the cluster uses data format \d/,
  });
});

test('a manager whose stored description lists no features blocks no retired feature', async (t) => {
  const { putService, createNetwork } = await setUp({ hostname: 'h2', features: [] });
  await t.notThrowsAsync(putService({ 'shoal.http.host': 'a.test', 'shoal.http.port': '80' }));
  await t.notThrowsAsync(createNetwork({ name: 'lan', driver: 'macvlan' }));
});
