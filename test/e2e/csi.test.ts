// Moves CSI volumes between hosts through drains and failures, with a driver that rejects calls out of order.
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import test from 'ava';
import { OVERTAKEN, TestCluster, until } from './support/cluster.ts';

const ROOT = fileURLToPath(new URL('../..', import.meta.url));
const DRIVER = 'strict.csi.test';
const cluster = new TestCluster('e2e-csi');
const storage = mkdtempSync(join(tmpdir(), 'shoal-csi-'));
const ids = new Map<string, string>();

const docker = (command: string, ...args: string[]) =>
  cluster.okOnceLet(cluster.host(1), [OVERTAKEN], command, ...args);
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

async function createVolume(name: string, flags = ''): Promise<void> {
  await docker(`volume create -d ${DRIVER} --type mount --required-bytes 1M ${flags} ${name}`);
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

/** Returns the tasks that wrote again after another task had written. */
function overlappingWriters(volume: string): string[] {
  const turns = linesOf(volume).filter((line, index, lines) => line !== lines[index - 1]);
  return turns.filter((writer, index) => turns.indexOf(writer) !== index);
}

test.before(async () => {
  mkdirSync(join(storage, 'faults'));
  await cluster.up(3, 3);
  // The test image has no Node, so the driver uses this machine's.
  const binds = ['/usr', '/lib', '/lib64', process.execPath, ROOT]
    .filter(existsSync)
    .map((path) => `--mount type=bind,src=${path},dst=${path},ro`);
  await cluster.create(
    cluster.host(1),
    'driver',
    `-d --no-resolve-image --mode global --restart-delay 0s --label shoal.csi.id=${DRIVER} --label shoal.csi.type=monolith -e NODE={{.Node.Hostname}} --mount type=bind,src=${storage},dst=/storage ${binds.join(' ')}`,
    ...[
      'sh',
      '-c',
      `exec ${process.execPath} ${ROOT}test/e2e/support/csi-driver.ts /storage $NODE`,
    ],
  );
  await until(
    'the driver on all nodes',
    async () => (await docker('node inspect h1 h2 h3')).split(DRIVER).length === 4,
  );
});

test.afterEach((t) => {
  t.is(read(join(storage, 'violations')), '');
  t.deepEqual([...ids.keys()].flatMap(overlappingWriters), []);
});

test.after.always(async () => {
  await cluster.down();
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

test.serial('a mounted volume is backed up, and restored into another volume', async (t) => {
  const [target, passphrase] = [join(storage, 'backups'), join(storage, 'passphrase')];
  mkdirSync(target);
  writeFileSync(passphrase, 'correct horse battery staple');
  await docker('secret create backup-key', passphrase);
  await cluster.shoal(
    cluster.host(1),
    ...['backup', 'schedule', '0 3 1 1 *', '--to', target],
    ...['--passphrase-secret', 'backup-key', '--volume', 'plain'],
  );
  await shoal('backup now');
  const backup = /shoal-volume-\S+/.exec(await shoal('backup ls --volume plain'))?.[0];
  await shoal('backup off');

  await createVolume('restored');
  const mount = '--mount type=cluster,src=restored,dst=/data';
  await cluster.create(
    cluster.host(1),
    'hold',
    `-d --no-resolve-image --init ${mount}`,
    'sleep',
    '1d',
  );
  await cluster.running(cluster.host(1), 'hold', 1);
  await shoal(
    `backup restore ${backup} --from ${target} --passphrase-file ${passphrase} --volume restored`,
  );
  t.not(linesOf('restored').length, 0);
  t.true(fileOf('plain', 'data/log').startsWith(fileOf('restored', 'data/log')));
  await docker('service rm hold');
  await until('the volume to be detached', async () => fileOf('restored', 'attached') === '');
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
  await docker('volume rm plain leased stuck copy restored');
  await until(
    'the data to be deleted',
    async () => readdirSync(join(storage, 'volumes')).length === 0,
  );
});
