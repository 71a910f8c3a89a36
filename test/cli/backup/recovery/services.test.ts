import test from 'ava';
import type { RecoveryChange } from '../../../../cli/backup/recovery/io/progress.ts';
import { restoreServices } from '../../../../cli/backup/recovery/io/services.ts';
import type { Plan } from '../../../../cli/backup/recovery/plan-text.ts';
import { lostCluster } from '../../../../cli/backup/recovery/state.ts';
import type { Engine } from '../../../../cli/engine/io/engine.ts';
import { serviceFixture } from '../../../support/objects.ts';

const BACKUP = {
  name: 'b',
  clusterId: 'c',
  atMs: 1,
  volume: 'data',
  node: 'h1',
  nodeKey: 'h1',
  dataKey: '',
  bytes: 1,
};
const LOST = { id: 'h1', name: 'h1', wasManager: true, wasReady: true };
const VOLUME = { kind: 'local', nodeId: 'h1', services: ['db'], needsRecord: false } as const;

/** Recovers a service that has a volume without a backup, and one whose download fails. Returns the reason of its hold. */
async function holdAfter({
  released = ['db'],
  skipped = ['data'],
  hasFiles = true,
}): Promise<string | undefined> {
  let reason: string | undefined = 'held';
  const ContainerSpec = { Image: 'db:1', Secrets: [{ SecretName: 'files' }] };
  const responses: Record<string, unknown> = {
    '/cluster/recovery': { Held: [{ Name: 'db', Reason: reason }], Marks: [] },
    '/services': [{ Spec: { Name: 'db', TaskTemplate: { ContainerSpec } } }],
    '/secrets': [{ ID: 's', Spec: { Name: 'files' } }],
    '/secrets/s/blob': { Stored: hasFiles },
    '/nodes/h4/volumes/data/state': { Empty: true },
  };
  const engine = {
    get: async (path: string) => responses[path],
    remove: async () => undefined,
    async post(_path: string, { Action, Reason }: RecoveryChange) {
      if (Action === 'release' || Action === 'explain') reason = Reason;
    },
  } as unknown as Engine;
  const plan: Plan = {
    backup: BACKUP,
    state: { ...lostCluster([]), services: [serviceFixture({ spec: { name: 'db' } })] },
    volumes: [
      ...(hasFiles ? [{ ...VOLUME, name: 'cache', backups: [] }] : []),
      { ...VOLUME, name: 'data', backups: [BACKUP] },
    ],
    unused: [],
    lost: [LOST],
    nodes: 1,
    pairs: [{ lost: LOST, next: { id: 'h4', name: 'h4' } }],
    images: { clusterId: 'c', entries: [], bytes: 0, warnings: [] },
    missingImages: new Map(),
    skipped,
    isDrill: false,
  };
  const source = {
    list: async () => [],
    read: () => Promise.reject(new Error('connection reset')),
  };
  await restoreServices({ engine, source, passphrase: 'p' }, plan, {
    released,
    mountImage: undefined,
  });
  return reason;
}

test('--release does not start a service whose restore has failed', async (t) => {
  t.is(await holdAfter({ skipped: [] }), 'cannot restore volume data: connection reset');
  t.is(await holdAfter({ released: [] }), 'cannot restore volume cache: it has no backup');
  t.is(await holdAfter({}), undefined);
});

test('a service stays held if its shipped files are in no image list', async (t) => {
  t.is(await holdAfter({ released: [], hasFiles: false }), 'the shipped files files are missing');
});
