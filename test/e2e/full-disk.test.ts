// A single manager whose state disk runs out of blocks or inodes, or becomes read-only.
import { execFile } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { mkdir, mkdtemp, readdir, rm, statfs, writeFile } from 'node:fs/promises';
import { request } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import test from 'ava';
import { MIB } from '../../shared/docker/units.ts';
import { IMAGE, TestCluster, until } from './support/cluster.ts';
import { createDisk, stateDirectory } from './support/disks.ts';

const run = promisify(execFile);
const cluster = new TestCluster('e2e-disk');
const STATE = stateDirectory(cluster, 'h1');
const FILLER = join(STATE, 'filler');
const REMEDY = new RegExp(`the disk of ${STATE} has .* free: free space with`);
/** A script that consumes every block that becomes free. */
const HOG = 'while :; do cat /dev/zero >>/hog 2>/dev/null; usleep 10000; done';
const docker = (command: string, ...args: string[]) =>
  cluster.ok(cluster.host(1), command, ...args);
const get = (path: string) => cluster.api(cluster.host(1), 'GET', path);
let scratch = '';

test.before(async () => {
  scratch = await mkdtemp(join(tmpdir(), 'shoal-full-disk-'));
  await createDisk(cluster, 'h1', 64);
  await cluster.up(1, 1);
});
test.after.always(async () => {
  await cluster.down();
  await rm(scratch, { recursive: true, force: true });
});

async function freeBytes(): Promise<number> {
  const { bavail, bsize } = await statfs(STATE);
  return bavail * bsize;
}

/** Uses up the blocks. A sync returns blocks that were reserved for metadata, so this takes several rounds. */
async function fill(): Promise<void> {
  await run('sh', ['-c', 'for i in 1 2 3; do cat /dev/zero >>"$0"; sync -f "$0"; done', FILLER]);
}

function readiness(status: number) {
  return until(`/readyz to answer ${status}`, async () => {
    const answer = await get('/readyz');
    return answer.status === status && answer.text;
  });
}

/** Starts a load of an archive with one large file, and returns after 12 MiB of it are on the disk. */
async function startLoad() {
  const before = await freeBytes();
  const script = 'truncate -s 60M layer.tar; tar -cf - layer.tar | head -c 16M';
  const options = { cwd: scratch, encoding: 'buffer', maxBuffer: 64 * MIB } as const;
  const { stdout } = await run('sh', ['-c', script], options);
  const load = request({
    socketPath: cluster.host(1).socket,
    method: 'POST',
    path: '/images/load',
  });
  const ended = new Promise((resolve) => load.on('error', resolve));
  load.write(stdout);
  await until('the load to use space', async () => (await freeBytes()) < before - 12 * MIB);
  const released = async () => {
    await ended;
    return until('the space of the load', async () => (await freeBytes()) > before - 5 * MIB);
  };
  return { load, released };
}

test.serial(
  'a load releases its space when the client disconnects or shoald is killed',
  async (t) => {
    const first = await startLoad();
    first.load.destroy();
    t.true(await first.released());

    const second = await startLoad();
    await cluster.local('kill', '--host', 'h1', '--only', 'agent');
    t.true(await second.released());
    await readiness(200);
  },
);

test.serial('an import that does not fit names the disk and releases its space', async (t) => {
  const before = await freeBytes();
  await run('sh', ['-c', 'truncate -s 70M big; tar -cf - big | gzip -1 >big.tgz'], {
    cwd: scratch,
  });
  const { code, stderr } = await cluster.docker(
    cluster.host(1),
    'import',
    join(scratch, 'big.tgz'),
  );
  t.not(code, 0);
  t.regex(stderr, REMEDY);
  await until('the space of the import', async () => (await freeBytes()) > before - 5 * MIB);
});

test.serial(
  'a build whose layer does not fit stops before disk pressure and leaves no partial layer',
  async (t) => {
    const before = await freeBytes();
    // The files fit on the disk once, but not a second time as a layer.
    const step = `RUN head -c ${Math.floor(before * 0.7)} /dev/zero >/large`;
    const context = await mkdtemp(join(scratch, 'context-'));
    await writeFile(join(context, 'Dockerfile'), `FROM ${IMAGE}\n${step}\n`);
    t.regex(
      (await cluster.docker(cluster.host(1), 'build -q', context)).stderr,
      /not enough disk space for the build: .* to avoid disk pressure/,
    );
    t.deepEqual(
      await readdir(join(STATE, 'containerd/io.containerd.content.v1.content/ingest')),
      [],
    );
    await docker('builder prune -af');
    await until('the space of the build', async () => (await freeBytes()) > before - 5 * MIB);
  },
);

test.serial(
  'everything can be stopped and removed while a container keeps the disk full',
  async (t) => {
    const context = join(scratch, 'context');
    await mkdir(context);
    await writeFile(join(context, 'data'), randomBytes(1024));
    await writeFile(join(context, 'Dockerfile'), 'FROM scratch\nCOPY data /\n');
    await docker('build -q -t built', context);
    await docker('volume create named');
    await docker('volume create other');
    await docker('network create local');
    for (const name of ['old1', 'old2']) await docker(`create --name ${name} -v /data ${IMAGE}`);
    await docker(`run -d --name web --restart unless-stopped ${IMAGE}`);
    await docker(`run -d --name hog ${IMAGE} sh -c`, HOG);
    await readiness(503);
    // The worst case: the container has also taken the whole reserve.
    await rm(join(STATE, 'reserve', 'space'));
    await fill();

    t.regex(await readiness(503), REMEDY);
    t.regex((await get('/metrics')).text, /^shoal_disk_pressure\{path=".*"\} 1$/m);
    t.regex((await get('/doctor')).text, /disk pressure, so this node receives no new tasks/);

    await docker('stop -t 0 web');
    await docker('rm -v old1');
    await docker('container prune -f');
    await docker('rmi built');
    await docker('image prune -f');
    await docker('volume rm named');
    await docker('volume prune -af');
    await docker('builder prune -af');
    t.is(await docker('ps -a --format {{.Names}}'), 'hog');
    t.is(await docker('images --format {{.Repository}}:{{.Tag}}'), IMAGE);
    t.is(await docker('volume ls -q'), '');
    await docker('rm -f hog');
    await rm(FILLER);
    await readiness(200);
    await until('the events of the pressure', async () => {
      const events = await docker(
        'events --since 1h --until 0s -f type=daemon --format {{.Action}}',
      );
      return events.endsWith('disk-pressure\ndisk-pressure-end');
    });
    await until('the reserve', () => run('test', ['-s', join(STATE, 'reserve', 'space')]));
  },
);

test.serial(
  'a manager boots on a full disk, removes a service, and recovers without a restart',
  async (t) => {
    const host = cluster.host(1);
    await cluster.create(host, 'old', '-d --no-resolve-image');
    await cluster.running(host, 'old', 1);
    await cluster.local('kill', '--host', 'h1');
    await fill();
    await cluster.local('start', '--host', 'h1');
    await cluster.ready(host, 1);
    await fill();
    await docker('service rm old');
    await docker('network prune -f');

    await cluster.create(host, 'new', '-d --no-resolve-image');
    const reason = await until('the reason of the scheduler', async () => {
      return (await docker('service ps new --no-trunc --format {{.Error}}')) || undefined;
    });
    t.regex(reason, /no suitable node \(disk pressure on 1 node\)/);
    t.regex(
      await docker('node inspect self -f {{.Status.Message}}'),
      /^disk pressure: .* low on space/,
    );
    await rm(FILLER);
    await cluster.running(host, 'new', 1);
    await docker('service rm new');
  },
);

test.serial('a disk without free inodes allows a restart of shoald and removals', async (t) => {
  await docker(`run -d --name web ${IMAGE}`);
  await mkdir(FILLER);
  t.teardown(() => rm(FILLER, { recursive: true, force: true }));
  const script = 'i=0; while true >$i; do i=$((i + 1)); done 2>/dev/null';
  // The removal of the previous test's task, and containerd's collection of its snapshot, free inodes in the background.
  const answer = await until('a report of 0 free inodes', async () => {
    await run('sh', ['-c', script], { cwd: FILLER });
    const text = await readiness(503);
    return text.includes(' 0 inodes free') && text;
  });
  t.regex(answer, REMEDY);
  await cluster.local('restart', '--host', 'h1');
  await cluster.ready(cluster.host(1), 1);
  await docker('stop -t 0 web');
  await docker('rm web');
  await rm(FILLER, { recursive: true });
  await readiness(200);
});

test.serial(
  'shoald waits for a read-only disk at boot, and stops containers on a failed disk',
  async (t) => {
    const host = cluster.host(1);
    await cluster.local('kill', '--host', 'h1');
    await until('a read-only mount', () => run('mount', ['-o', 'remount,ro', STATE]));
    await cluster.local('start', '--host', 'h1');
    t.regex(await readiness(503), /waiting to start, because the disk of .* is read-only/);
    // The host has its own copy of the mount.
    t.is((await cluster.exec(host, 'mount', '-o', 'remount,rw', STATE)).code, 0);
    await readiness(200);

    await docker(`run -d --name web --restart always ${IMAGE}`);
    await docker(`run -d --name other ${IMAGE}`);
    // This has the same effect as a file system error with errors=remount-ro.
    t.is((await cluster.exec(host, 'mount', '-o', 'remount,abort', STATE)).code, 0);
    t.regex(await readiness(503), /is read-only: check the kernel log/);
    await docker('stop -t 0 web');
    t.is(await docker('inspect -f {{.State.Status}} web'), 'exited');
    t.regex((await cluster.docker(host, 'rm web')).stderr, /is read-only: check the kernel log/);
    await cluster.local('restart', '--host', 'h1');
    await docker('kill other');
    t.is(await docker('inspect -f {{.State.Status}} other'), 'exited');
  },
);
