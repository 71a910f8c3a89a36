// Executes migration plans from a fake Docker to a Shoal manager on a real socket.

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFile, utimes, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import test from 'ava';
import { Engine } from '../../../cli/engine/io/engine.ts';
import { openMigration } from '../../../cli/migrate/io/open.ts';
import { Migration } from '../../../cli/migrate/io/run.ts';
import { checkReplaceable } from '../../../cli/migrate/io/volumes.ts';
import { itemsOf } from '../../../cli/migrate/plan-types.ts';
import type { FileJson, ServiceJson } from '../../../shared/docker/api/swarm.ts';
import { MIGRATE_HELPER_LABEL } from '../../../shared/labels/names.ts';
import { CLI } from '../../support/cli.ts';
import { EngineHost } from '../../support/engine-host.ts';
import { FakeDocker } from '../../support/fake-docker.ts';

const STOP = { only: [], stopOld: true, live: false, volumesCopied: false };
const IMAGE = 'web:1';

async function setUp(t: { teardown(end: () => Promise<void>): void }) {
  const host = await EngineHost.start();
  const docker = await FakeDocker.start();
  t.teardown(async () => {
    await docker.close();
    await host.close();
  });
  docker.volumes.set('data', { rows: 'one\n' });
  docker.secrets.set('key', 'hush');
  docker.addService('db', {
    EndpointSpec: { Ports: [{ Protocol: 'tcp', TargetPort: 80, PublishedPort: 8080 }] },
    TaskTemplate: {
      ContainerSpec: {
        Image: IMAGE,
        Secrets: [
          {
            SecretID: 'id-key',
            SecretName: 'key',
            File: { Name: 'key', UID: '0', GID: '0', Mode: 256 },
          },
        ],
        Mounts: [{ Type: 'volume', Source: 'data', Target: '/data' }],
      },
    },
  });
  const engine = new Engine(`unix://${host.socketPath}`);
  const open = () => openMigration(engine, docker.address);
  const left = async () => {
    const migration = await open();
    return itemsOf(migration.plan(STOP)).filter(({ job }) => job !== undefined);
  };
  return { host, docker, engine, open, left };
}

const modeOf = (docker: FakeDocker) => docker.services.get('old-db')?.Spec.Mode;
const RUNS = { Replicated: { Replicas: 1 } };
const STANDS_STILL = { Replicated: { Replicas: 0 } };

test('a service migrates with its volume and secret, and can be rolled back', async (t) => {
  const { host, docker, engine, open, left } = await setUp(t);
  docker.addService('killed', { Labels: { [MIGRATE_HELPER_LABEL]: 'secrets' } });
  const migration = await open();
  await migration.run(migration.plan(STOP));
  const [service] = await engine.get<ServiceJson[]>('/services');
  t.is(service?.Spec.Name, 'db');
  t.is(service?.Spec.Mode?.Replicated?.Replicas, 1);
  t.is(service?.Spec.EndpointSpec?.Ports?.[0]?.PublishedPort, 8080);
  t.is(await readFile(join(host.folder, 'volumes/data/_data/rows'), 'utf8'), 'one\n');
  const [found] = await engine.get<FileJson[]>('/secrets');
  const secret = host.store.get('secret', found?.ID ?? '');
  t.is(Buffer.from(secret?.spec?.data ?? []).toString(), 'hush');
  t.deepEqual(modeOf(docker), STANDS_STILL);
  t.deepEqual(
    [...docker.services.keys()],
    ['old-db'],
    'no helper is left, also of a run that was killed',
  );
  t.deepEqual(await left(), []);

  const again = await open();
  await again.runRollback(again.rollback([]));
  t.deepEqual(modeOf(docker), RUNS);
  t.deepEqual(await engine.get('/services'), []);
});

test('an outdated copy is neither used nor replaced if Docker has no container of the volume', async (t) => {
  const { host, docker, engine, open } = await setUp(t);
  const rows = join(host.folder, 'volumes/data/_data/rows');
  const migrate = async () => {
    const migration = await open();
    await migration.run(migration.plan(STOP));
  };
  const migrateAndRollBack = async () => {
    await migrate();
    const migration = await open();
    await migration.runRollback(migration.rollback([]));
  };
  await migrateAndRollBack();
  await writeFile(rows, 'from Shoal');
  await t.notThrowsAsync(migrateAndRollBack, 'only the copy has changed');

  docker.volumes.set('data', { rows: 'from Docker' });
  await t.throwsAsync(migrate, { message: /^failed to migrate 1 object/ });
  t.is(await readFile(rows, 'utf8'), 'from Shoal');
  t.deepEqual(await engine.get('/services'), []);
  t.deepEqual(modeOf(docker), RUNS);

  for (const { config } of await host.runtime.list()) await host.runtime.remove(config.id);
  await engine.remove('/volumes/data');
  await migrateAndRollBack();
  t.is(await readFile(rows, 'utf8'), 'from Docker');
  await t.notThrowsAsync(migrate, 'the files are equal');
});

test('a copy is replaced depending on its content, and not on its modification times', async (t) => {
  const { host, docker, engine, open } = await setUp(t);
  docker.services.clear();
  docker.modifiedAt = new Date(Date.now() + 3_600_000);
  const migration = await open();
  await migration.run(migration.plan(STOP));
  const check = () => checkReplaceable(engine, 'data', new AbortController().signal);
  await t.notThrowsAsync(check);
  const rows = join(host.folder, 'volumes/data/_data/rows');
  await writeFile(rows, 'two\n');
  await utimes(rows, 1, 1);
  await t.throwsAsync(check, { message: /it was modified/ });
});

test('the migration continues when Docker restarts during its requests', async (t) => {
  const { host, docker, open } = await setUp(t);
  const seen = new Set<string>();
  const migration = await open();
  docker.restartsAt = (call) =>
    !call.includes('exec') && !seen.has(call) && Boolean(seen.add(call));
  await migration.run(migration.plan(STOP));
  t.true(seen.has('POST /services/old-db/update'));
  t.deepEqual(modeOf(docker), STANDS_STILL);
  t.is(await readFile(join(host.folder, 'volumes/data/_data/rows'), 'utf8'), 'one\n');
});

test('a service that Shoal rejects is not stopped in Docker', async (t) => {
  const { docker, open } = await setUp(t);
  const spec = docker.services.get('old-db')?.Spec as { EndpointSpec: { Mode?: string } };
  spec.EndpointSpec.Mode = 'sideways';
  const migration = await open();
  await t.throwsAsync(migration.run(migration.plan(STOP)), {
    message: /^failed to migrate 1 object/,
  });
  t.deepEqual(modeOf(docker), RUNS);
  t.false(docker.changes.includes('POST /services/old-db/update'));
});

test('the old service restarts if its volume cannot be copied, and the next run resumes', async (t) => {
  const { host, docker, open, left } = await setUp(t);
  docker.onArchive = () => false;
  const migration = await open();
  await t.throwsAsync(migration.run(migration.plan(STOP)), {
    message: /^failed to migrate 1 object/,
  });
  t.deepEqual(modeOf(docker), RUNS);
  const kinds = (await left()).map(({ kind }) => kind);
  t.deepEqual(kinds, ['volume', 'service']);
  docker.onArchive = () => true;
  const next = await open();
  await next.run(next.plan(STOP));
  t.deepEqual(modeOf(docker), STANDS_STILL);
  t.is(await readFile(join(host.folder, 'volumes/data/_data/rows'), 'utf8'), 'one\n');
});

test('services that share a volume migrate together or not at all', async (t) => {
  const { docker, engine, open } = await setUp(t);
  const { EndpointSpec } = docker.services.get('old-db')?.Spec ?? {};
  const Mounts = [{ Type: 'volume', Source: 'data', Target: '/data' }];
  // Starting this service fails, because the other service has taken its port by then.
  docker.addService('web', {
    EndpointSpec,
    TaskTemplate: { ContainerSpec: { Image: IMAGE, Mounts } },
  });
  const migration = await open();
  await t.throwsAsync(migration.run(migration.plan(STOP)), {
    message: /^failed to migrate 1 object/,
  });
  const old = [...docker.services.values()].map(({ Spec }) => Spec.Mode);
  t.deepEqual(old, [RUNS, RUNS]);
  const here = await engine.get<ServiceJson[]>('/services');
  t.deepEqual(
    here.map(({ Spec }) => Spec.Mode),
    [STANDS_STILL, STANDS_STILL],
  );
});

test('the old service restarts when the user interrupts the migration', async (t) => {
  const { docker, engine, open } = await setUp(t);
  const controller = new AbortController();
  docker.onArchive = () => {
    controller.abort(new Error('enough'));
    return true;
  };
  const sides = { from: new Engine(docker.address, false, ''), engine };
  const { plan } = await open();
  const moved = new Migration(
    sides,
    { hostname: 'h1', nodeId: 'n1', role: 'manager' },
    controller.signal,
  ).run(plan(STOP));
  await t.throwsAsync(moved, { message: 'enough' });
  t.deepEqual(modeOf(docker), RUNS);
  t.deepEqual([...docker.services.keys()], ['old-db']);
  t.is(docker.helperImages, 0);
});

test("the old service restarts when the migration's terminal is closed", async (t) => {
  const { host, docker } = await setUp(t);
  const socket = `unix://${host.socketPath}`;
  const words = ['--host', socket, 'migrate', '--from', docker.address, '--yes'];
  const child = spawn(process.execPath, [CLI, ...words], { stdio: 'pipe' });
  docker.onArchive = () => {
    child.stdout.destroy();
    child.stderr.destroy();
    child.kill('SIGHUP');
    return true;
  };
  await once(child, 'exit');
  t.true(docker.changes.includes('POST /services/old-db/update'));
  t.deepEqual(modeOf(docker), RUNS);
  t.deepEqual([...docker.services.keys()], ['old-db']);
});

test('a Shoal socket is rejected as the migration source', async (t) => {
  const host = await EngineHost.start();
  t.teardown(() => host.close());
  const address = `unix://${host.socketPath}`;
  await t.throwsAsync(openMigration(new Engine(address), address), {
    message: /is a Shoal daemon/,
  });
});

test('the Traefik labels of the chosen services are translated', async (t) => {
  const { docker, open } = await setUp(t);
  const TaskTemplate = { ContainerSpec: { Image: IMAGE } };
  docker.addService('proxy', {
    TaskTemplate,
    Labels: { 'traefik.http.middlewares.zip.compress': 'true' },
  });
  docker.addService('web', {
    TaskTemplate,
    Labels: {
      'traefik.http.routers.web.rule': 'Host(`a.test`)',
      'traefik.http.routers.web.middlewares': 'zip',
    },
  });
  const migration = await open();
  t.like(migration.traefik(['web']), [
    { name: 'web', routes: [{ host: 'a.test', compress: true }] },
  ]);
  t.deepEqual(migration.traefik(['db']), []);
});
