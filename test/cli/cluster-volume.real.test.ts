// Runs the commands for cluster volumes against the real control plane. The tests record the driver's results.

import { execFile } from 'node:child_process';
import { writeFile } from 'node:fs/promises';
import { createServer } from 'node:net';
import { join } from 'node:path';
import { promisify } from 'node:util';
import anyTest, { type TestFn } from 'ava';
import { CLI } from '../support/cli.ts';
import { EngineHost } from '../support/engine-host.ts';
import { httpJson } from '../support/engine-http.ts';
import { until } from '../support/until.ts';
import { provision, storedVolume } from '../support/volumes.ts';

const GIB = 2 ** 30;

const test = anyTest as TestFn<{ host: EngineHost }>;
test.beforeEach(async (t) => {
  t.context.host = await EngineHost.start();
});
test.afterEach.always((t) => t.context.host.close());

async function shoal({ folder, socketPath }: EngineHost, line: string): Promise<string> {
  const env = { ...process.env, DOCKER_HOST: `unix://${socketPath}`, DOCKER_CONFIG: folder };
  const args = [CLI, ...line.split(' ')];
  const { stdout, stderr } = await promisify(execFile)(process.execPath, args, {
    cwd: folder,
    env,
  });
  return stdout + stderr;
}

test('the volume commands wait for the driver, and report its problems', async (t) => {
  const { host } = t.context;
  const created = shoal(host, 'volume create --driver disk --required-bytes 1G --fs-type xfs data');
  await until('the request', async () => host.store.byName('volume', 'data'));
  await provision(host, 'data');
  t.is(await created, 'data\n');
  await shoal(host, 'volume snapshot create data monday --detach');
  await provision(host, 'data', { problem: 'the driver cannot expand volumes' });
  await t.throwsAsync(shoal(host, 'volume expand data 2G --timeout 1ms'), {
    message: /the driver cannot expand volumes\n.*timed out waiting for the expansion/,
  });
  await shoal(host, 'volume create --from-snapshot data/monday --detach copy');
  await shoal(host, 'volume update --availability pause --label-add a=b copy');
  t.like(storedVolume(host, 'copy').spec, {
    driver: 'disk',
    access: { fsType: 'xfs' },
    source: { driverSnapshotId: 'snap-1' },
    availability: 'pause',
    labels: { a: 'b' },
  });
});

test('expanding an unmounted volume does not wait for its file system', async (t) => {
  const { host } = t.context;
  await shoal(host, 'volume create --driver disk --required-bytes 1G --detach data');
  await provision(host, 'data');
  const expanded = shoal(host, 'volume expand data 2G');
  await until(
    'the request',
    async () => storedVolume(host, 'data').spec?.requiredBytes === 2 * GIB,
  );
  const info = { volumeId: 'disk-1', capacityBytes: 2 * GIB, nodeExpansionBytes: 2 * GIB };
  await provision(host, 'data', { info });
  t.regex(await expanded, /^expanded volume data to 2GiB\nits file system will grow when a task/);
});

test('a stack creates and expands its volume, and leaves it and its secret behind', async (t) => {
  const { host } = t.context;
  const write = (size: string) =>
    writeFile(
      join(host.folder, 'compose.yaml'),
      `services: {db: {image: "db:1", volumes: ["data:/data"]}}
secrets: {login: {content: text}}
volumes:
  data:
    driver: disk
    x-cluster-spec: {capacity_range: {required_bytes: ${size}}, secrets: [{key: k, secret: login}]}
`,
    );
  const deploy = () => shoal(host, 'stack deploy --detach --resolve-image never shop');
  await write('1G');
  t.regex(await deploy(), /secret shop_login\nCreating volume shop_data\n.*\nCreating service/);
  await provision(host, 'shop_data');
  await write('2G');
  t.regex(
    await shoal(host, 'stack diff --resolve-image never shop'),
    /- +required_bytes: 1GiB\n\+ +required_bytes: 2GiB\n[^+]*\nexpand volume shop_data\n$/,
  );
  t.regex(
    await deploy(),
    /^Expanding volume shop_data\n(Release \d+ .*\n)?Plan for stack shop .*\n$/,
  );
  t.regex(await shoal(host, 'stack rm shop'), /following volume: shop_data, so it was kept/);
  t.like(storedVolume(host, 'shop_data'), {
    pendingDelete: false,
    spec: { requiredBytes: 2 * GIB },
  });
});

test('backup create volume prints the warnings of the daemon', async (t) => {
  const { host } = t.context;
  const made = await httpJson(host.socketPath, 'POST', '/volumes/create', { Name: 'local' });
  const server = createServer().listen(join((made.json as { Mountpoint: string }).Mountpoint, 's'));
  t.teardown(() => server.close());
  t.regex(
    await shoal(host, 'backup create volume local local.tar'),
    /sockets are not backed up \(1\): \/s/,
  );
});
