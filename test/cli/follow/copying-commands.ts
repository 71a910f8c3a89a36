// The scenarios of the commands that copy data through the client. They use the real control plane, relay and file tool.
import { existsSync, readFileSync } from 'node:fs';
import { mkdir, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { updateNode } from '../../../cli/provision/io/nodes.ts';
import { createAction, updateAction } from '../../../manager/store/tables.ts';
import { sealBackup } from '../../../shared/backups/io/sealed-backup.ts';
import { backupName, volumeStem } from '../../../shared/backups/names.ts';
import { BackupMessage } from '../../../shared/gen/shoal/v1/control.ts';
import { NodeState, TaskState, VolumeLocation } from '../../../shared/gen/shoal/v1/objects.ts';
import { Recovery } from '../../../shared/gen/shoal/v1/recovery.ts';
import { StoreSnapshotChunk } from '../../../shared/gen/shoal/v1/store.ts';
import { isWanted } from '../../../shared/model/service/task-state.ts';
import type { EngineHost } from '../../support/engine-host.ts';
import type { Script } from '../../support/failing-managers.ts';
import { FakeDocker } from '../../support/fake-docker.ts';
import { clusterFixture, nodeFixture, serviceFixture, storeObject } from '../../support/objects.ts';
import { SERVER_ROOT } from '../../support/server-root.ts';
import type { Scenario, Setting } from './waiting-commands.ts';

const ROWS = 'one\n';
const PASSPHRASE = 'correct horse';
const Mounts = [{ Type: 'volume', Source: 'data', Target: '/data' }];
const UPLOAD = /^POST .*\/archive$/;

function hasRows({ folder }: EngineHost, directory: 'volumes' | 'far-volumes'): boolean {
  const path = join(folder, directory, 'data/_data/rows');
  return existsSync(path) && readFileSync(path, 'utf8') === ROWS;
}

async function createData({ host, engine }: Setting): Promise<void> {
  await engine.post('/volumes/create', { Name: 'data' });
  await writeFile(join(host.folder, 'volumes/data/_data/rows'), ROWS);
}

async function createDataWithService(setting: Setting): Promise<void> {
  const { engine, shoal } = setting;
  await createData(setting);
  await shoal('node drain h2');
  await engine.post('/services/create', {
    Name: 'db',
    TaskTemplate: { ContainerSpec: { Image: 'db:1', Mounts } },
    UpdateConfig: { Monitor: 1 },
  });
  await shoal('service scale db=1');
  await updateNode(engine, 'h2', (spec) => ({ ...spec, Availability: 'active' }));
}

const dockers = new WeakMap<EngineHost, FakeDocker>();

async function startDocker({ host, teardown }: Setting): Promise<void> {
  const docker = await FakeDocker.start();
  teardown(() => docker.close());
  dockers.set(host, docker);
  await symlink(docker.address.replace('unix://', ''), join(host.folder, 'docker.sock'));
  docker.volumes.set('data', { rows: ROWS });
  docker.secrets.set('key', 'hush');
  const File = { Name: 'key', UID: '0', GID: '0', Mode: 256 };
  const Secrets = [{ SecretID: 'id-key', SecretName: 'key', File }];
  docker.addService('db', { TaskTemplate: { ContainerSpec: { Image: 'web:1', Secrets, Mounts } } });
}

const MIGRATE = 'migrate --from unix://DIR/docker.sock --yes';
const runsInDocker = (host: EngineHost) =>
  JSON.stringify(dockers.get(host)?.services.get('old-db')?.Spec.Mode).includes('"Replicas":1');

const BACKUP_AT_MS = Date.UTC(2026, 0, 2);
const LOST_CLUSTER = clusterFixture({
  id: 'lost',
  rootCa: { ...SERVER_ROOT, workerSecret: 'w'.repeat(25) },
});
const LOST_NODE = nodeFixture({ status: { state: NodeState.DOWN } });
const LOST_SERVICE = serviceFixture({
  spec: {
    name: 'db',
    task: {
      container: { image: 'web:1', mounts: [{ type: 'volume', source: 'data', target: '/data' }] },
    },
  },
  hold: { reason: 'held' },
});
const LOST_RECORD = VolumeLocation.fromPartial({
  id: 'data',
  meta: {},
  volume: 'data',
  nodeId: LOST_NODE.id,
  bindings: [{ service: 'db', slot: 1 }],
});

/** Writes the backups of a cluster that had one service with a local volume. */
async function writeBackups(setting: Setting): Promise<void> {
  const { host, engine } = setting;
  const directory = join(host.folder, 'backups');
  await mkdir(directory);
  await writeFile(join(host.folder, 'passphrase'), PASSPHRASE);
  const write = async (stem: string, messages: readonly Uint8Array[], fields = {}) => {
    const createdAt = new Date(BACKUP_AT_MS).toISOString();
    const header = { clusterId: 'lost', createdAt, index: 0, objects: 0, ...fields };
    const cost = { name: 'scrypt', N: 16, r: 8, p: 1 } as const;
    const parts = await Array.fromAsync(
      sealBackup(PASSPHRASE, Readable.from(messages), header, cost),
    );
    await writeFile(
      join(directory, backupName(stem, BACKUP_AT_MS)),
      parts.map(({ bytes }) => bytes),
    );
  };
  const objects = [
    storeObject('cluster', LOST_CLUSTER),
    storeObject('node', LOST_NODE),
    storeObject('service', LOST_SERVICE),
    storeObject('location', LOST_RECORD),
  ];
  const value = Buffer.from(
    StoreSnapshotChunk.encode(StoreSnapshotChunk.fromPartial({ objects })).finish(),
  );
  await write('lost', [BackupMessage.encode({ message: { $case: 'chunk', value } }).finish()]);
  await createData(setting);
  const tar = await buffer(await engine.stream('/volumes/data/archive'));
  await engine.remove('/volumes/data');
  const stem = volumeStem('lost', 'data', { ID: LOST_NODE.id, Hostname: 'old' });
  await write(stem, [Buffer.from('{}'), tar], { volume: { name: 'data', consistency: 'live' } });
}

/** Adds the lost objects to the store when the daemon is asked to restore them, because the host has no real membership. */
function restoring({ store, writer }: EngineHost): Script {
  return async (call) => {
    if (call !== 'POST /cluster/restore') return;
    const recovery = Recovery.fromPartial({ backup: backupName('lost', BACKUP_AT_MS), nodes: 2 });
    await writer.write([
      ...[...store.all('cluster')].map((one) => updateAction('cluster', { ...one, recovery })),
      createAction('node', LOST_NODE),
      createAction('service', LOST_SERVICE),
      createAction('location', LOST_RECORD),
    ]);
  };
}

export const COPYING_SCENARIOS: readonly Scenario[] = [
  {
    line: 'backup recover --from DIR/backups --passphrase-file DIR/passphrase --yes',
    prepare: writeBackups,
    script: restoring,
    once: UPLOAD,
    isDone: (host) =>
      host.store.cluster()?.recovery?.isFinished === true && hasRows(host, 'volumes'),
  },
  {
    line: `${MIGRATE} --stop-old`,
    prepare: startDocker,
    once: /^POST \/services\/\w+\/update$/,
    isDone: (host) =>
      hasRows(host, 'volumes') &&
      !runsInDocker(host) &&
      [...host.store.all('task')].some(({ status }) => status?.state === TaskState.RUNNING),
  },
  {
    line: `${MIGRATE} --rollback`,
    prepare: (setting) => startDocker(setting).then(() => setting.shoal(`${MIGRATE} --stop-old`)),
    isDone: (host) => runsInDocker(host) && host.store.count('service') === 0,
  },
  {
    line: 'volume move data --to h2 --remove-source',
    variant: 'unused',
    prepare: createData,
    once: UPLOAD,
    isDone: (host) => hasRows(host, 'far-volumes') && !hasRows(host, 'volumes'),
  },
  {
    line: 'volume move data --to h2 --allow-downtime',
    variant: 'without a record',
    prepare: createDataWithService,
    // Managers of the previous release do not record every volume, and the client then copies it.
    script: () => (call) => (call === 'GET /cluster/volume-locations' ? [] : undefined),
    once: UPLOAD,
    isDone: (host) =>
      hasRows(host, 'far-volumes') &&
      [...host.store.all('task')]
        .filter(({ desiredState }) => isWanted(desiredState))
        .every(({ nodeId, volumeNodeId }) => (nodeId || volumeNodeId) !== host.self.id),
  },
];
