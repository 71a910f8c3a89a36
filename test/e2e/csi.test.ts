// Moves CSI volumes between hosts through drains and failures, with a driver that rejects calls out of order.
import { execFileSync } from 'node:child_process';
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { request } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import test from 'ava';
import { TestCluster, until } from './support/cluster.ts';
import { nodeMounts } from './support/machine-mounts.ts';

const ROOT = fileURLToPath(new URL('../..', import.meta.url));
const DRIVER = 'strict.csi.test';
/** The NFS and SMB controllers mount their shares. */
const AS_NFS = '--network host --container-label shoal.privileged=true';
const cluster = new TestCluster('e2e-csi');
const storage = mkdtempSync(join(tmpdir(), 'shoal-csi-'));
const ids = new Map<string, string>();

const docker = (command: string, ...args: string[]) =>
  cluster.ok(cluster.host(1), command, ...args);
const shoal = (command: string) => cluster.shoal(cluster.host(1), ...command.split(' '));
const read = (path: string) => (existsSync(path) ? readFileSync(path, 'utf8') : '');
const fileOf = (volume: string, name: string) =>
  read(join(storage, 'volumes', ids.get(volume) ?? '', name));
const faultOf = (method: string, volume: string) =>
  join(storage, 'faults', `${method}.${ids.get(volume)}`);
const linesOf = (volume: string) => fileOf(volume, 'data/log').split('\n').slice(0, -1);

function allowFencing(volume: string, host: string): void {
  writeFileSync(join(storage, 'volumes', ids.get(volume) ?? '', `fenced-${host}`), '');
}

async function createVolume(name: string, flags = '', type = 'mount'): Promise<void> {
  await docker(`volume create -d ${DRIVER} --type ${type} --required-bytes 1M ${flags} ${name}`);
  ids.set(name, await docker(`volume inspect -f {{.ClusterVolume.ID}} ${name}`));
}

/** Starts a service that appends its host and its task to a file in the volume, ten times a second. */
async function startWriter(name: string): Promise<void> {
  await cluster.create(
    cluster.host(1),
    name,
    `-d --no-resolve-image --restart-delay 0s --constraint node.hostname!=h1 --mount type=cluster,src=${name},dst=/data -e WRITER={{.Node.Hostname}}/{{.Task.ID}}`,
    ...['sh', '-c', 'trap exit TERM; while echo $WRITER >>/data/log; do usleep 100000; done'],
  );
}

async function writesOn(volume: string, host: string): Promise<void> {
  const before = linesOf(volume).length;
  await until(`${host} to write to ${volume}`, async () =>
    linesOf(volume)
      .slice(before)
      .some((line) => line.startsWith(`${host}/`)),
  );
}

/** Starts a service that only keeps the volume mounted. */
async function hold(volume: string, flags = ''): Promise<void> {
  const mount = `--mount type=cluster,src=${volume},dst=/data`;
  await cluster.create(
    cluster.host(1),
    'hold',
    `-d --no-resolve-image --init ${mount} ${flags}`.trim(),
    'sleep',
    '1d',
  );
  await cluster.running(cluster.host(1), 'hold', 1);
}

async function release(volume: string): Promise<void> {
  await docker('service rm hold');
  await until('the volume to be detached', async () => fileOf(volume, 'attached') === '');
}

/** Returns the tasks that wrote again after another task had written. */
function overlappingWriters(volume: string): string[] {
  const turns = linesOf(volume).filter((line, index, lines) => line !== lines[index - 1]);
  return turns.filter((writer, index) => turns.indexOf(writer) !== index);
}

test.before(async () => {
  mkdirSync(join(storage, 'faults'));
  await cluster.up(3, 3);
  const startDriver = (name: string, type: string, flags: string, args: string) =>
    cluster.create(
      cluster.host(1),
      name,
      `-d --no-resolve-image ${flags} --restart-delay 0s --label shoal.csi.id=${DRIVER} --label shoal.csi.type=${type} --mount type=bind,src=${storage},dst=/storage ${nodeMounts(ROOT)}`,
      ...['sh', '-c', `exec ${process.execPath} ${ROOT}test/e2e/support/csi-driver.ts ${args}`],
    );
  await startDriver(
    'controller',
    'controller',
    `--constraint node.hostname==h1 ${AS_NFS}`,
    '/storage',
  );
  const onWorkers =
    '--mode global --network host --constraint node.hostname!=h1 -e NODE={{.Node.Hostname}}';
  await startDriver('driver', 'node', onWorkers, '/storage $NODE node');
  await until(
    'the node services',
    async () => (await docker('node inspect h2 h3')).split(DRIVER).length === 3,
  );
  await cluster.running(cluster.host(1), 'controller', 1);
});

test.afterEach((t) => {
  t.is(read(join(storage, 'violations')), '');
  t.deepEqual([...ids.keys()].flatMap(overlappingWriters), []);
});

test.after.always(async () => {
  await cluster.down();
  const disk = join(storage, 'volumes', ids.get('disk') ?? '', 'disk');
  execFileSync('sh', ['-c', 'losetup -n -O NAME -j "$0" | xargs -r losetup -d', disk]);
  rmSync(storage, { recursive: true });
});

test.serial('a volume whose driver call hangs delays no other volume', async (t) => {
  await docker('node update --availability pause h3');
  await createVolume('stuck');
  writeFileSync(faultOf('nodeStageVolume', 'stuck'), 'hang');
  await startWriter('stuck');
  await until('the call to hang', async () =>
    existsSync(`${faultOf('nodeStageVolume', 'stuck')}.hit`),
  );
  await createVolume('plain');
  await createVolume('leased', '--label shoal.volume.watchdog=10s');
  await Promise.all(['plain', 'leased'].map(startWriter));
  await Promise.all([writesOn('plain', 'h2'), writesOn('leased', 'h2')]);
  // On a slow machine, the lease can expire on any host.
  for (const host of ['h2', 'h3']) allowFencing('leased', host);
  t.deepEqual(linesOf('stuck'), []);

  writeFileSync(faultOf('nodeStageVolume', 'stuck'), 'lost');
  await until('the problem to be shown', async () =>
    (await docker('volume inspect stuck')).includes('injected loss'),
  );
  await docker('service rm stuck');
  await until('the volume to be detached', async () => fileOf('stuck', 'attached') === '');
});

test.serial('a mounted volume is expanded, and a snapshot becomes a new volume', async (t) => {
  await shoal('volume expand plain 2M');
  await until(
    'the node to expand the volume',
    async () => fileOf('plain', 'node-size') === String(2 << 20),
  );
  await shoal('volume snapshot create plain first');
  await shoal('volume create --from-snapshot plain/first copy');
  ids.set('copy', await docker('volume inspect -f {{.ClusterVolume.ID}} copy'));
  t.not(linesOf('copy').length, 0);
  t.true(fileOf('plain', 'data/log').startsWith(fileOf('copy', 'data/log')));
});

test.serial("the usage of a volume is the driver's, or else the file system's", async (t) => {
  writeFileSync(join(storage, 'volumes', ids.get('plain') ?? '', 'used'), String(512 << 10));
  const isMeasured = (list: string) => /plain .*512KiB/.test(list) && /leased .*%/.test(list);
  await until('the usage', async () => isMeasured(await shoal('volume ls')));
  t.regex(await shoal('volume ls'), /plain +\S+ +2MiB +512KiB \(25%\) +h2 +healthy/);
});

test.serial('a block volume is a device in its task', async (t) => {
  await createVolume('disk', '', 'block');
  await hold('disk');
  const task = await cluster.ok(cluster.host(2), 'ps -q --filter name=hold');
  const write = 'test -b /data && echo block | dd of=/data conv=fsync';
  await cluster.ok(cluster.host(2), `exec ${task} sh -c`, write);
  t.is(fileOf('disk', 'disk').slice(0, 6), 'block\n');
  t.regex(await shoal('volume ls'), /disk +\S+ +1MiB +- +h2 +healthy/);
  await release('disk');
});

test.serial('a mounted volume is backed up, and restored into another volume', async (t) => {
  const [target, passphrase] = [join(storage, 'backups'), join(storage, 'passphrase')];
  mkdirSync(target);
  writeFileSync(passphrase, 'correct horse battery staple');
  await docker('secret create backup-key', passphrase);
  await cluster.shoal(
    cluster.host(1),
    ...['backup', 'schedule', '0 3 29 2 *', '--to', target],
    ...['--passphrase-secret', 'backup-key', '--volume', 'plain'],
  );
  await shoal('backup now');
  const backup = /shoal-volume-\S+/.exec(await shoal('backup ls --volume plain'))?.[0];
  await shoal('backup off');

  await createVolume('restored');
  await hold('restored');
  await shoal(
    `backup restore ${backup} --from ${target} --passphrase-file ${passphrase} --volume restored`,
  );
  t.not(linesOf('restored').length, 0);
  t.true(fileOf('plain', 'data/log').startsWith(fileOf('restored', 'data/log')));
  await release('restored');
});

test.serial('a lost mount is published again without restarting its task', async (t) => {
  const host = cluster.host(2);
  await hold('restored');
  const task = await cluster.ok(host, 'ps -q --filter name=hold');
  const mounts = async () => (await cluster.exec(host, 'cat', '/proc/mounts')).stdout;
  const target =
    new RegExp(`\\S+/published/${ids.get('restored')}`).exec(await mounts())?.[0] ?? '';
  const before = fileOf('restored', 'calls');
  await cluster.exec(host, 'umount', target);
  await until('the mount to return', async () => (await mounts()).includes(target));
  t.is(
    fileOf('restored', 'calls').slice(before.length),
    'h2 nodeUnpublishVolume\nh2 nodeStageVolume\nh2 nodePublishVolume\n',
  );
  t.is(await cluster.ok(host, 'ps -q --filter name=hold'), task);
  await release('restored');
});

test.serial(
  'a forgotten volume is attached again by its id or name, and keeps its data',
  async (t) => {
    const id = ids.get('restored');
    await docker('volume rm --force restored');
    for (const flags of [`id=${id} --opt created=${id}`, `name=${id}`]) {
      await shoal(
        `volume create --driver ${DRIVER} --label shoal.volume.existing-${flags} restored`,
      );
      await hold('restored');
      const task = await cluster.ok(cluster.host(2), 'ps -q --filter name=hold');
      t.is(
        await cluster.ok(cluster.host(2), `exec ${task} head -n 1 /data/log`),
        linesOf('restored')[0] ?? '',
      );
      await release('restored');
      await until(
        'the claim to be deleted',
        async () => !(await docker('volume inspect restored')).includes('"NodeID"'),
      );
      await shoal('volume rm restored');
    }
    t.not(linesOf('restored').length, 0);
    rmSync(join(storage, 'volumes', id ?? ''), { recursive: true });
  },
);

test.serial('a controller can be privileged and use the host network', async (t) => {
  const task = await docker('ps -q --filter name=controller');
  const mount = 'mount -t tmpfs none /tmp && umount /tmp && readlink /proc/self/ns/net';
  const { stdout } = await cluster.exec(cluster.host(1), 'readlink', '/proc/self/ns/net');
  t.is(await docker(`exec ${task} sh -c`, mount), stdout.trim());
});

test.serial('an unfinished restore does not keep a volume on its node', async (t) => {
  await createVolume('aborted');
  await hold('aborted');
  const path = '/cluster/volumes/aborted/archive';
  const upload = request({ socketPath: cluster.host(1).socket, method: 'POST', path });
  t.teardown(() => upload.destroy());
  const status = new Promise((resolve, reject) =>
    upload.on('response', ({ statusCode }) => resolve(statusCode)).on('error', reject),
  );
  upload.write(Buffer.alloc(2048));
  const data = join(storage, 'volumes', ids.get('aborted') ?? '', 'data');
  await until('the restore to start', async () => readdirSync(data).length > 0);
  await release('aborted');
  t.is(await status, 409);
});

test.serial('volumes follow their services from a drained node', async (t) => {
  await docker('node update --availability active h3');
  await docker('node update --availability drain h2');
  await Promise.all([writesOn('plain', 'h3'), writesOn('leased', 'h3')]);
  t.is(fileOf('plain', 'attached'), 'h3');
  await docker('node update --availability active h2');
});

test.serial('a volume leaves a node without shoald only after that node is fenced', async (t) => {
  const pids = await cluster.local('pids', '--host', 'h3');
  const agent = /^shoald (\d+)$/m.exec(pids)?.[1];
  const init = Number(/^PPid:\s+(\d+)$/m.exec(read(`/proc/${agent}/status`))?.[1]);
  if (!pids.split('\n').includes(`init ${init}`)) throw new Error('h3 has no init process');
  process.kill(init, 'SIGSTOP'); // Otherwise the host restarts shoald.
  await cluster.local('kill', '--host', 'h3', '--only', 'agent');

  await writesOn('leased', 'h2');
  await writesOn('plain', 'h3');
  t.is(fileOf('plain', 'attached'), 'h3');

  await cluster.local('kill', '--host', 'h3');
  allowFencing('plain', 'h3');
  await shoal('volume detach plain h3');
  await writesOn('plain', 'h2');
  await cluster.local('start', '--host', 'h3');
  await until('h3 to clean up its old mounts', async () =>
    ['plain', 'leased'].every(
      (name) => !existsSync(join(storage, 'volumes', ids.get(name) ?? '', 'staged-h3')),
    ),
  );
  await cluster.ready(cluster.host(1), 3);
});

test.serial('a restarted shoald adopts the mounts without calling the driver', async (t) => {
  // The heartbeat timeout must outlast the restart. Otherwise the node's tasks are replaced.
  await docker('swarm update --dispatcher-heartbeat 5m');
  const state = () => [fileOf('plain', 'calls'), linesOf('plain').at(-1)];
  const before = state();
  await cluster.local('restart', '--host', 'h2');
  // Only a volume that is ready again is measured by its driver.
  await until('the usage', async () => /plain .*512KiB/.test(await shoal('volume ls')));
  await writesOn('plain', 'h2');
  t.deepEqual(state(), before);
});

test.serial('restarts of the driver and the leader leak no claim', async (t) => {
  const fault = faultOf('nodeUnstageVolume', 'plain');
  writeFileSync(fault, 'fail');
  await docker('service rm plain leased');
  await until('the call to fail', async () => existsSync(`${fault}.hit`));
  const driver = await cluster.ok(cluster.host(2), 'ps -q --filter name=driver');
  await cluster.ok(cluster.host(2), `kill ${driver}`);
  const leader = await cluster.leader(cluster.host(1));
  await cluster.local('kill', '--host', leader.name, '--only', 'manager');
  rmSync(fault);
  await until('the claims to be released', async () => {
    const claims = await docker('volume inspect plain leased');
    return !claims.includes('"NodeID"');
  });
  t.deepEqual([fileOf('plain', 'attached'), fileOf('leased', 'attached')], ['', '']);
  await shoal('volume snapshot rm plain first');
  await until(
    'the snapshot to be deleted',
    async () => (await shoal('volume snapshot ls plain')).includes('first') === false,
  );
  await docker('volume rm plain leased stuck copy aborted disk');
  await until(
    'the data to be deleted',
    async () => readdirSync(join(storage, 'volumes')).length === 0,
  );
});

test.serial('a locked node that leaves by force unmounts its volumes', async (t) => {
  const host = cluster.host(2);
  await createVolume('locked');
  await hold('locked', '--constraint node.hostname==h2');
  const isMounted = async () =>
    (await cluster.exec(host, 'cat', '/proc/mounts')).stdout.includes(ids.get('locked') ?? '');
  await docker('swarm update --autolock=true');
  const key = join(host.socket, '../state/certificates/node.pem');
  await until('the key to be encrypted', async () => read(key).includes('ENCRYPTED'));
  await cluster.local('restart', '--host', host.name);
  t.is(await cluster.ok(host, 'info -f {{.Swarm.LocalNodeState}}'), 'locked');
  t.true(await isMounted());
  await cluster.ok(host, 'swarm leave --force');
  t.false(await isMounted());
});
