// Tests scheduled cluster backups and volume backups by restoring them on a new host.
import { randomBytes } from 'node:crypto';
import { mkdir, mkdtemp, readdir, rm, stat, truncate, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test from 'ava';
import { digestOf } from '../../shared/shipped/io/package.ts';
import { commitsSince } from '../support/released/fixture.ts';
import { createRepository, RESTIC_PASSPHRASE, resticDirectory } from '../support/restic.ts';
import { type Host, IMAGE, TestCluster, until } from './support/cluster.ts';

/** The error of a command that has exited with a code other than 0. */
type ExecError = Error & Readonly<{ stdout: string }>;

/** A schedule that is not due during a test, so that only `backup now` writes files. */
const RARELY = '0 3 29 2 *';

// The hosts and the CLI inherit the path.
process.env.PATH = `${resticDirectory('bookworm')}:${process.env.PATH}`;

const cluster = new TestCluster('e2e-back');
let folder = '';
let restoredHost: Host | undefined;
let drillHost: Host | undefined;

test.before(async () => {
  folder = await mkdtemp(join(tmpdir(), 'shoal-backups-'));
  process.env.RESTIC_CACHE_DIR = join(folder, 'restic-cache');
  await cluster.up(2, 1);
});
test.after.always(async () => {
  if (process.env.KEEP) return;
  await cluster.down();
  await rm(folder, { recursive: true });
});

test.serial('scheduled backups copy the volumes of all nodes at one point in time', async (t) => {
  const [manager, worker] = [cluster.host(1), cluster.host(2)];
  const [key, target] = [join(folder, 'volume-key.txt'), join(folder, 'volumes')];
  await writeFile(key, 'staple\n');
  await mkdir(target);
  await cluster.ok(manager, 'secret create volume-key', key);
  await cluster.ok(worker, 'volume create --label shoal.backup=pause ledger');
  // The counter in `a` is never behind the one in the other volume, and at most one ahead. Copying `m` takes many increments.
  const writer =
    'head -c 12000000 /dev/urandom >m; i=0; while :; do i=$((i+1)); echo $i >>a; echo $i >>/log/z; done';
  await cluster.ok(
    worker,
    `run -d --name writer --cpus 0.1 --pull never -v ledger:/data -v log:/log -w /data ${IMAGE} sh -c`,
    writer,
  );
  await cluster.ok(worker, 'exec writer sh -c', 'until test -s /log/z; do sleep 0.1; done');
  t.regex(await cluster.shoal(manager, 'volume', 'ls'), /ledger +local +- +\S+ +h2 +healthy/);

  const schedule = (...more: string[]) =>
    cluster.shoal(
      manager,
      'backup',
      'schedule',
      RARELY,
      '--to',
      target,
      '--passphrase-secret',
      'volume-key',
      '--keep',
      '1',
      '--labeled-volumes',
      ...more,
    );
  const state = () => cluster.ok(worker, 'inspect writer --format', '{{.State.Status}}');
  await schedule('--max-pause', '1ms');
  await t.throwsAsync(cluster.shoal(manager, 'backup', 'now'), {
    message: /ledger on h2: .*--max-pause/,
  });
  t.is(await state(), 'running');
  await schedule('--all-volumes', '--volume', 'absent', '--max-pause', '10m');
  await t.throwsAsync(cluster.shoal(manager, 'backup', 'now'), {
    message: /volume absent: not found/,
  });
  const failed = await t.throwsAsync<ExecError>(cluster.shoal(manager, 'backup', 'status'));
  t.regex(failed.stdout, /2 stored, 1 failed/);
  t.regex(await cluster.shoal(manager, 'volume', 'ls'), /^log .* ago$/m);
  t.is(await state(), 'running');
  await cluster.ok(worker, 'rm -f writer');

  const listed = await cluster.shoal(manager, 'backup', 'ls', '--volume', 'ledger');
  const name = /shoal-volume-\S+/.exec(listed)?.[0] ?? '';
  t.regex(listed, /kept: newest$/m);
  const restore = (backup: string, ...more: string[]) =>
    cluster.shoal(
      manager,
      'backup',
      'restore',
      backup,
      '--passphrase-file',
      key,
      '--node',
      'h2',
      ...more,
    );
  await t.throwsAsync(restore(name), { message: /not empty/ });
  await restore(name, '--volume', 'restored');
  await restore(name.replace('-ledger@', '-log@'), '--volume', 'restored-log');
  const check = 'echo $(($(wc -l <a) - $(wc -l </log/z))) $(wc -c <m)';
  t.regex(
    await cluster.ok(
      worker,
      `run --rm --pull never -v restored:/data -v restored-log:/log -w /data ${IMAGE} sh -c`,
      check,
    ),
    /^[01] 12000000$/,
  );
  const verify = () => cluster.shoal(manager, 'backup', 'verify', '--passphrase-file', key);
  t.regex(await verify(), /^ok +shoal-volume-\S+ledger/m);
  await truncate(join(target, name), (await stat(join(target, name))).size - 1);
  await t.throwsAsync(restore(name, '--volume', 'partial'), { message: /truncated/ });
  await t.throwsAsync(verify(), { message: /1 of 3 backups failed/ });
  t.is(await cluster.ok(worker, 'volume ls -q'), 'ledger\nlog\nrestored\nrestored-log');

  await cluster.ok(worker, `run --rm --pull never -v ledger:/data -w /data ${IMAGE} rm a m`);
  await schedule('--no-all-volumes', '--volume-rm', 'absent');
  await cluster.shoal(manager, 'backup', 'now');
  t.true((await readdir(target)).includes(name));
  const status = await cluster.shoal(manager, 'backup', 'status');
  t.regex(status, /^LEFT OUT +volume log: not selected$/m);
  const small = /accept (\S+)"/.exec(status)?.[1] ?? '';
  await cluster.shoal(manager, 'backup', 'accept', small);
  await cluster.shoal(manager, 'backup', 'now');
  t.false((await readdir(target)).includes(name));
  await cluster.shoal(manager, 'backup', 'off');
  await cluster.ok(manager, 'secret rm volume-key');
  await cluster.local('remove', '--host', worker.name);
});

test.serial('a scheduled backup restores the cluster on a new host', async (t) => {
  const first = cluster.host(1);
  const passphrase = join(folder, 'passphrase.txt');
  await writeFile(passphrase, 'correct horse battery\r\n');
  await cluster.ok(first, 'secret create backup-key', passphrase);
  await cluster.ok(first, 'node rm -f h2');
  await cluster.ok(
    first,
    `service create -q --name web --replicas 2 --no-resolve-image ${IMAGE} sleep 1d`,
  );
  await cluster.ok(
    first,
    `service create -d --name db --replicas 0 --no-resolve-image --mount src=db,dst=/data ${IMAGE}`,
  );
  // The project is hidden from the host, so its file is shipped. The file is too large for the Raft log.
  const [project, data] = [join(folder, 'app'), randomBytes(100_000)];
  await mkdir(project);
  await cluster.exec(first, 'mount', '-t', 'tmpfs', 'none', project);
  const web = {
    image: 'app:1',
    entrypoint: ['sleep', '1d'],
    stop_grace_period: '0s',
    volumes: ['./data:/data:ro'],
    deploy: { update_config: { monitor: '100ms' }, rollback_config: { monitor: '100ms' } },
  };
  await writeFile(join(project, 'data'), data);
  await writeFile(join(project, 'compose.yaml'), JSON.stringify({ services: { web } }));
  for (const version of ['old', 'new']) {
    const run = `run --name ${version} --network none --pull never ${IMAGE} sh -c`;
    await cluster.ok(first, run, `echo ${version} >/version`);
    await cluster.ok(first, `commit ${version} app:1`);
    await cluster.shoal(first, 'stack', 'deploy', '-c', join(project, 'compose.yaml'), 'app');
  }
  const target = join(folder, 'kept');
  const schedule = (to: string) =>
    cluster.shoal(
      first,
      'backup',
      'schedule',
      RARELY,
      '--to',
      to,
      '--passphrase-secret',
      'backup-key',
    );
  await schedule(target);
  await t.throwsAsync(
    () => cluster.shoal(first, 'backup', 'now'),
    { message: /kept/ },
    'no such folder',
  );
  await t.throwsAsync(cluster.ok(first, 'secret rm backup-key'), { message: /backup schedule/ });
  await cluster.exec(first, 'mkdir', target);
  await cluster.shoal(first, 'backup', 'now');
  t.regex(await cluster.shoal(first, 'backup', 'status'), /0 3 29 2 \*.*4 stored, 0 failed/s);
  const stored = await readdir(target);
  const [name = '', ...more] = stored.filter((one) => one.endsWith('.backup'));
  t.deepEqual(more, []);
  t.regex(await cluster.shoal(first, 'backup', 'ls'), /cluster and images/);
  t.regex(
    await cluster.shoal(first, 'backup', 'verify', '--passphrase-file', passphrase),
    /^ok +\S+\.images$/m,
  );

  await cluster.local('remove', '--host', first.name);
  const second = await cluster.add('h3');
  restoredHost = second;
  const restore = ['backup', 'restore', name, '--from', target, '--passphrase-file', passphrase];
  const restored = await cluster.shoal(second, ...restore, '--advertise-addr', second.address);
  t.is(restored.match(/^loaded (image|shipped files) /gm)?.length, 3, restored);
  const repeated = await cluster.shoal(second, ...restore, '--images-only');
  t.is(repeated.match(/^already present/gm)?.length, 4, repeated);
  t.is(await cluster.ok(second, 'service ls --format', '{{.Name}}'), 'app_web\ndb\nweb');
  t.regex(await cluster.ok(second, 'secret ls --format', '{{.Name}}'), /^backup-key$/m);
  t.is(await cluster.ok(second, 'run --rm --network none --pull never app:1 cat /version'), 'new');
  await cluster.ok(second, 'node rm -f', first.name);
  await cluster.ok(second, 'service rollback -q app_web');
  await cluster.running(second, 'app_web', 1);
  const id = await cluster.ok(second, 'ps -q -f label=com.docker.swarm.service.name=app_web');
  t.is(
    await cluster.ok(second, `exec ${id} sh -c`, 'cat /version; sha256sum /data'),
    `old\n${digestOf(data)}  /data`,
  );

  t.regex(restored, /backups are suspended/);
  const suspended = await until('the suspension to be a problem', () =>
    cluster.shoal(second, 'backup', 'status').then(
      () => undefined,
      ({ stdout }: ExecError) => stdout,
    ),
  );
  t.regex(suspended, /^SUSPENDED/);
  const again = [RARELY, '--to', target, '--passphrase-secret', 'backup-key'];
  t.regex(await cluster.shoal(second, 'backup', 'schedule', ...again), /suspended/);
  await t.throwsAsync(cluster.shoal(second, 'backup', 'now'), { message: /backup resume/ });
  t.deepEqual(await readdir(target), stored);
  t.regex(restored, /do not start without it: db\. /);
  await t.throwsAsync(cluster.shoal(second, 'backup', 'resume'), { message: /backup release db/ });
  t.regex(await cluster.shoal(second, 'backup', 'release', '--all'), /^released service db$/m);
  await cluster.shoal(second, 'backup', 'resume');
  await cluster.shoal(second, 'backup', 'now');
  t.is((await readdir(target)).length, stored.length + 2, 'no layer is stored again');
  await cluster.ok(second, 'service rm app_web db');

  await writeFile(passphrase, 'another passphrase\n');
  t.regex(
    await cluster.shoal(second, 'secret', 'rotate', 'backup-key', passphrase),
    /backup schedule/,
  );
  t.regex(await cluster.shoal(second, 'backup', 'status', '--format', 'json'), /"backup-key\.\w+"/);
});

test.serial('a drill serves its ports, and its tasks reach nothing outside', async (t) => {
  const original = restoredHost ?? cluster.host(1);
  await cluster.create(original, 'site', '-q --no-resolve-image -p 8080:80');
  const backup = [
    join(folder, 'drill.backup'),
    '--passphrase-file',
    join(folder, 'passphrase.txt'),
  ];
  await cluster.shoal(original, 'backup', 'create', 'cluster', ...backup);
  const drill = await cluster.add('h4');
  drillHost = drill;
  const flags = ['--drill', '--advertise-addr', drill.address];
  t.regex(
    await cluster.shoal(drill, 'backup', 'restore', 'cluster', ...backup, ...flags),
    /is a drill/,
  );
  t.regex(await cluster.ok(drill, 'info -f {{.Warnings}}'), /is a drill/);
  await t.throwsAsync(cluster.shoal(drill, 'backup', 'resume'), { message: /is a drill/ });
  await cluster.ok(drill, 'node rm --force h3');
  await cluster.create(drill, 'on-host', '-d --no-resolve-image --network host');

  const checkIsolation = async () => {
    await until('the site', () => cluster.fetchFrom(original, `http://${drill.address}:8080`));
    const outside = `http://${original.address}:8080`;
    t.truthy(await cluster.fetchFrom(drill, outside));
    // The tasks of `site` are on the ingress network, and those of `web` have no network.
    for (const service of ['site', 'web']) {
      const list = `ps -qn1 -f status=running -f label=com.docker.swarm.service.name=${service}`;
      const id = await until(
        `a task of ${service}`,
        async () => (await cluster.ok(drill, list)) || undefined,
      );
      const { stderr } = await cluster.docker(drill, `exec ${id} wget -q -O- ${outside}`);
      t.regex(stderr, /Connection refused/, service);
    }
  };
  await checkIsolation();
  await cluster.local('restart', '--host', drill.name);
  await checkIsolation();
  await until('the reason', async () =>
    /a drill does not run a task with the host's network/.test(
      await cluster.ok(drill, 'service ps --no-trunc on-host'),
    ),
  );
  await cluster.ok(drill, 'swarm leave --force');
});

test.serial('a drill recovers a service with its volume and its image from restic', async (t) => {
  const original = restoredHost ?? cluster.host(1);
  const drill = drillHost ?? (await cluster.add('h4'));
  drillHost = drill;
  const [key, repository] = [join(folder, 'restic-key.txt'), join(folder, 'restic')];
  await writeFile(key, `${RESTIC_PASSPHRASE}\n`);
  await createRepository(repository);
  await cluster.ok(original, 'secret create restic-key', key);
  await cluster.docker(original, 'service rm web site');
  await cluster.ok(
    original,
    `service create -d --name notes --stop-grace-period 0s --no-resolve-image --mount src=notes,dst=/data ${IMAGE} sleep 1d`,
  );
  const inTask = async (host: Host, script: string) => {
    const list = 'ps -q -f status=running -f label=com.docker.swarm.service.name=notes';
    const id = await until('the task', async () => (await cluster.ok(host, list)) || undefined);
    return await cluster.ok(host, `exec ${id} sh -c`, script);
  };
  await inTask(original, 'echo kept >/data/note');
  const target = `restic:${repository}`;
  const settings = ['--to', target, '--passphrase-secret', 'restic-key', '--volume', 'notes'];
  await cluster.shoal(original, 'backup', 'schedule', RARELY, ...settings);
  t.regex(await cluster.shoal(original, 'backup', 'now'), /volumes backed up: 1\nimages.*: [1-9]/);
  const verified = await cluster.shoal(original, 'backup', 'verify', '--passphrase-file', key);
  t.is(verified.match(/^ok /gm)?.length, 3, verified);

  const files = () => readdir(repository, { recursive: true });
  const before = await files();
  const source = ['--from', target, '--passphrase-file', key];
  const flags = ['--drill', '--nodes', '1', '--advertise-addr', drill.address, '--yes'];
  t.log(await cluster.shoal(drill, 'backup', 'recover', ...source, ...flags));
  t.is(await inTask(drill, 'cat /data/note'), 'kept');
  t.deepEqual(await files(), before);
  await cluster.ok(drill, 'swarm leave --force');
});

/** The targets that `support/released/record.sh` has stored, and what their release could back up beside the state. */
const RELEASED_TARGETS = [
  { commit: 'b03e9246', kind: 'directory', hasVolume: false, hasImages: false },
  { commit: '2ad154a9', kind: 'directory', hasVolume: true, hasImages: false },
  { commit: '16ae15a1', kind: 'directory', hasVolume: true, hasImages: true },
  ...commitsSince('7149fa48').flatMap((commit) =>
    ['directory', 'restic'].map((kind) => ({ commit, kind, hasVolume: true, hasImages: true })),
  ),
];

for (const { commit, kind, hasVolume, hasImages } of RELEASED_TARGETS) {
  test.serial(`the backups that ${commit} wrote to a ${kind} target are restored`, async (t) => {
    // A host keeps its images and shipped files after it has left a cluster.
    const host = await cluster.add('h5');
    t.teardown(() => cluster.local('remove', '--host', host.name));
    const directory = await mkdtemp(join(folder, 'released-'));
    const archive = join(import.meta.dirname, `../support/released/${commit}-targets.tar.gz`);
    await cluster.exec(host, 'tar', '-C', directory, '-xzf', archive);
    await writeFile(join(directory, 'key'), RESTIC_PASSPHRASE);
    const target = `${kind === 'restic' ? 'restic:' : ''}${directory}/${kind}`;
    const source = ['--from', target, '--passphrase-file', join(directory, 'key')];
    const backup = (...args: string[]) => cluster.shoal(host, 'backup', ...args, ...source);
    const [state = '', volume = ''] =
      (await backup('verify')).match(/shoal-\S+\.backup/g)?.sort((a, b) => a.length - b.length) ??
      [];

    const restored = await backup('restore', state, '--advertise-addr', host.address);
    t.regex(await cluster.ok(host, 'config inspect --pretty settings'), /level = 3/);
    if (hasVolume) {
      await backup('restore', volume);
      const read = `run --rm --network none --pull never -v data:/data ${IMAGE} cat /data/link`;
      t.is(await cluster.ok(host, read), 'rows');
    }
    if (!hasImages) return;
    t.regex(restored, /^loaded image /m);
    t.regex(restored, /^loaded shipped files /m);
    // The image has no program, so the test's image reads the shipped file.
    const id = await cluster.ok(host, 'create --pull never app:1 none');
    t.regex(await cluster.ok(host, `cp ${id}:/version -`), new RegExp(commit));
    await cluster.ok(
      host,
      `service update -d --no-resolve-image --replicas 1 --image ${IMAGE} app_web`,
    );
    const [task] = await cluster.running(host, 'app_web', 1);
    const last = `exec ${task?.Status.ContainerStatus?.ContainerID} tail -n 1 /numbers`;
    t.is(await cluster.ok(host, last), '35000');
  });
}

test.serial('a volume can be transferred to another host as an archive', async (t) => {
  const host = drillHost ?? (await cluster.add('h4'));
  const inVolume = (volume: string, script: string) =>
    cluster.ok(host, `run --rm --pull never -v ${volume}:/data ${IMAGE} sh -c`, script);
  await inVolume('data', 'echo kept >/data/file; ln -s file /data/link; chmod 600 /data/file');
  const archive = join(folder, 'data.tar.gz');
  await cluster.shoal(host, 'backup', 'create', 'volume', 'data', archive);
  await cluster.shoal(host, 'backup', 'restore', 'volume', 'copy', archive);
  t.is(await inVolume('copy', 'cat /data/link; stat -c %a /data/file'), 'kept\n600');
  await t.throwsAsync(() => cluster.shoal(host, 'backup', 'restore', 'volume', 'data', archive), {
    message: /data/,
  });
});
