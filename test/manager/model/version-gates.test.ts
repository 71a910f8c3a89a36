// Tests the gates of the features that are older than their names, through the control plane.
import test from 'ava';
import {
  featuresRequiredInLog,
  unsupportedFeatureInUse,
} from '../../../manager/model/version-gates.ts';
import { updateAction } from '../../../manager/store/tables.ts';
import { NodeDescription, NodeRole, StoreObject } from '../../../shared/gen/shoal/v1/objects.ts';
import { type Feature, VERSION_GATES } from '../../../shared/version-gates/table.ts';
import { usedFeatures } from '../../../shared/version-gates/usage.ts';
import { controlFixture } from '../../support/control.ts';
import { SIGNER } from '../../support/cosign-vectors.ts';
import { nodeFixture, secretFixture } from '../../support/objects.ts';
import { B03E9246_FEATURES } from '../../support/released-features.ts';

async function setUp(features: readonly string[], role: NodeRole = NodeRole.MANAGER) {
  const description = { hostname: 'h2', features: [...features] };
  const node = nodeFixture({ spec: { role }, description });
  const key = secretFixture({ spec: { name: 'key', data: Buffer.from('a long passphrase') } });
  const fixture = await controlFixture({ node: [node], secret: [key] });
  const { store, writer } = fixture;
  return {
    ...fixture,
    downgrade: () =>
      writer.write([
        updateAction('node', {
          ...(store.get('node', node.id) ?? node),
          description: NodeDescription.fromPartial({ hostname: 'h2' }),
        }),
      ]),
    putJob(labels: Record<string, string>) {
      const spec = { name: 'job', labels, mode: { $case: 'replicatedJob', value: {} } } as const;
      const stored = store.byName('service', 'job');
      return stored
        ? fixture.updateService(stored.id, stored.meta?.version, spec)
        : fixture.createService(spec);
    },
    putConfig(name: string, labels: Record<string, string>): Promise<unknown> {
      const data = Buffer.from('{"type": "webhook", "url": "http://hook"}');
      const value = { spec: { name, labels, data } };
      const stored = store.byName('config', name);
      return stored
        ? fixture.updateObject('config', stored.id, stored.meta?.version ?? 0, value)
        : fixture.create(StoreObject.fromPartial({ kind: { $case: 'config', value } }));
    },
    putCluster(change: object) {
      const { meta, spec } = store.cluster() ?? {};
      return fixture.updateCluster({ version: meta?.version ?? 0, spec: { ...spec, ...change } });
    },
  };
}

type Write = (fixture: Awaited<ReturnType<typeof setUp>>) => Promise<unknown>;
/** `keep` updates the object without changing the feature's settings. */
type Writes = Readonly<{ enable: Write; keep: Write; change: Write; disable: Write }>;

const SINK = { 'shoal.event-sink': '' };
const BACKUPS = { target: '/backups', passphraseSecret: 'key' };
const CASES: readonly (readonly [Feature, Writes])[] = [
  [
    'scheduled-jobs',
    {
      enable: ({ putJob }) => putJob({ 'cron.schedule': '@daily' }),
      keep: ({ putJob }) => putJob({ team: 'a', 'cron.schedule': '@daily' }),
      change: ({ putJob }) => putJob({ 'cron.schedule': '@hourly' }),
      disable: ({ putJob }) => putJob({}),
    },
  ],
  [
    'event-sinks',
    {
      enable: ({ putConfig }) => putConfig('hook', SINK),
      keep: ({ putConfig }) => putConfig('hook', { team: 'a', ...SINK }),
      change: ({ putConfig }) => putConfig('other', {}).then(() => putConfig('other', SINK)),
      disable: ({ putConfig }) => putConfig('hook', {}),
    },
  ],
  [
    'backup-schedules',
    {
      enable: ({ putCluster }) => putCluster({ backupSchedule: BACKUPS }),
      keep: ({ putCluster }) => putCluster({ backupSchedule: { ...BACKUPS, requests: 1 } }),
      change: ({ putCluster }) => putCluster({ backupSchedule: { ...BACKUPS, target: '/b' } }),
      disable: ({ putCluster }) => putCluster({ backupSchedule: { requests: 1 } }),
    },
  ],
  [
    'image-policy',
    {
      enable: ({ putCluster }) => putCluster({ imagePolicy: { keysPem: [SIGNER] } }),
      keep: ({ putCluster }) => putCluster({ imagePolicy: undefined, taskHistoryLimit: 9 }),
      change: ({ putCluster }) => putCluster({ imagePolicy: { vulnerabilityDb: '/osv.zip' } }),
      disable: ({ putCluster }) => putCluster({ imagePolicy: {} }),
    },
  ],
];

for (const [feature, { enable, keep, change, disable }] of CASES) {
  const rejection = {
    code: 'failed-precondition',
    message: `cannot use ${VERSION_GATES[feature].title}: manager h2 runs Shoal 0.1.0, and this feature requires 0.2.0; upgrade it first`,
  };

  test(`${feature} is rejected with a manager of commit faa161a`, async (t) => {
    await t.throwsAsync(enable(await setUp([])), rejection);
  });

  test(`${feature} is accepted with a manager of commit b03e9246, which can also join`, async (t) => {
    const fixture = await setUp(B03E9246_FEATURES);
    await enable(fixture);
    await change(fixture);
    const { store } = fixture;
    t.is(unsupportedFeatureInUse(store, B03E9246_FEATURES), undefined);
    t.is(unsupportedFeatureInUse(store, []), feature);
    const spec = store.byName('service', 'job')?.spec;
    t.deepEqual(featuresRequiredInLog(usedFeatures('service', spec)), []);
  });

  test(`${feature} that is already in use can be kept and turned off, but not changed`, async (t) => {
    const fixture = await setUp(B03E9246_FEATURES);
    await enable(fixture);
    await fixture.downgrade();
    await keep(fixture);
    await t.throwsAsync(change(fixture), rejection);
    await disable(fixture);
    t.is(unsupportedFeatureInUse(fixture.store, []), undefined);
  });

  test(`${feature} with a worker of commit faa161a`, async (t) => {
    const written = enable(await setUp([], NodeRole.WORKER));
    if (feature === 'image-policy') await t.throwsAsync(written, { message: /node h2 runs/ });
    else await t.notThrowsAsync(written);
  });
}

test('an older worker is promoted only while the cluster uses no feature that it lacks', async (t) => {
  const { store, putJob, updateObject } = await setUp([], NodeRole.WORKER);
  const promote = () => {
    const node = [...store.all('node')].find(({ description }) => description?.hostname === 'h2');
    const spec = { ...node?.spec, role: NodeRole.MANAGER };
    return updateObject('node', node?.id ?? '', node?.meta?.version ?? 0, { spec });
  };
  await putJob({ 'cron.schedule': '@daily' });
  await t.throwsAsync(promote(), {
    code: 'failed-precondition',
    message: /^cannot promote node h2: it runs Shoal 0\.1\.0, and the cluster uses scheduled jobs/,
  });
  await putJob({});
  await t.notThrowsAsync(promote());
});

test('an alert sink requires managers that announce it, also if an update adds the label', async (t) => {
  const data = Buffer.from('{"type": "slack", "url-secret": "url"}');
  const config = (labels: object) =>
    StoreObject.fromPartial({
      kind: { $case: 'config', value: { spec: { name: 'ops', labels: { ...labels }, data } } },
    });
  const rejection = { message: /^cannot use alert sinks: .* requires 0\.3\.0/ };
  const older = await setUp(B03E9246_FEATURES);
  await t.throwsAsync(older.create(config(SINK)), rejection);
  await older.create(config({}));
  const { id = '', meta } = older.store.byName('config', 'ops') ?? {};
  const labeled = { spec: { name: 'ops', labels: SINK } };
  await t.throwsAsync(older.updateObject('config', id, meta?.version ?? 0, labeled), rejection);
  const current = await setUp([...B03E9246_FEATURES, 'alert-sinks']);
  await current.create(config(SINK));
  t.is(unsupportedFeatureInUse(current.store, B03E9246_FEATURES), 'alert-sinks');
});

test('a heartbeat URL and an alert filter require managers that announce them', async (t) => {
  const older = await setUp([...B03E9246_FEATURES, 'alert-sinks']);
  for (const settings of [
    { type: 'heartbeat', 'url-secret': 'url' },
    { type: 'slack', 'url-secret': 'url', 'min-severity': 'critical' },
    { type: 'webhook', url: 'http://hook/', previews: true },
  ]) {
    const spec = { name: 'ops', labels: SINK, data: Buffer.from(JSON.stringify(settings)) };
    const config = StoreObject.fromPartial({ kind: { $case: 'config', value: { spec } } });
    await t.throwsAsync(older.create(config), {
      message: /^cannot use heartbeat URLs .* requires 0\.4\.0/,
    });
  }
});
