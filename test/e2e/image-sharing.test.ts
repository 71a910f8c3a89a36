// Checks that an image on one host runs on all hosts without a registry, even if the sending host fails during the
// transfer, and that a failover needs no registry.

import { execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { copyFileSync, mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import test from 'ava';
import type { ServerLossJson } from '../../shared/docker/api/server-loss.ts';
import { busyboxRootfs } from '../support/containerd.ts';
import {
  startCountingProxy,
  startDockerRegistry,
  uploadImages,
} from '../support/docker-registry.ts';
import { FakeRegistry, refuse } from '../support/fake-registry.ts';
import { testProgram } from '../support/programs.ts';
import { type Host, TestCluster, until } from './support/cluster.ts';

const cluster = new TestCluster('e2e-imgs');
/** Nothing listens on this port, so the image's registry is unreachable. */
const IMAGE = '127.0.0.1:9/own/web:1';
const IMAGE_BYTES = 24_000_000;
const folder = mkdtempSync(join(tmpdir(), 'shoal-image-'));

test.before(() => {
  const state = `${process.env.SHOAL_LOCAL_STATE ?? '/var/lib/shoal-local'}/${cluster.name}`;
  mkdirSync(state, { recursive: true });
  writeFileSync(`${state}/daemon.json`, JSON.stringify({ 'insecure-registries': ['10.0.0.0/8'] }));
  writeFileSync(`${state}/shoald.args`, `--config-file\n${state}/daemon.json\n`);
  return cluster.up(3, 1);
});
test.after.always(async () => {
  rmSync(folder, { recursive: true, force: true });
  await cluster.down();
});

async function sentBytes(host: Host): Promise<number> {
  const { stdout } = await cluster.exec(host, 'cat', '/proc/net/dev');
  return Number(/eth0:(?:\s+\d+){8}\s+(\d+)/.exec(stdout)?.[1] ?? 0);
}

/** Creates a root file system archive with random data, which does not compress in transit. */
function archive(): string {
  const root = join(folder, 'root');
  mkdirSync(join(root, 'bin'), { recursive: true });
  copyFileSync(testProgram('busybox'), join(root, 'bin/busybox'));
  symlinkSync('busybox', join(root, 'bin/sleep'));
  writeFileSync(join(root, 'data'), randomBytes(IMAGE_BYTES));
  const tar = join(folder, 'image.tar');
  execFileSync('tar', ['-C', root, '-cf', tar, '.']);
  return tar;
}

test.serial('a deployment downloads a manifest only for a digest that it introduces', async (t) => {
  const [manager, worker] = [cluster.host(1), cluster.host(2)];
  const registry = await startDockerRegistry();
  t.teardown(registry.stop);
  // Listen on the test machine's address in the hosts' network.
  const proxy = await startCountingProxy(registry.host, manager.address.replace(/\d+$/, '254'));
  t.teardown(proxy.stop);
  const tar = Buffer.concat(await Array.fromAsync(busyboxRootfs()));
  const layers = [{ tar, gzip: gzipSync(tar, { level: 1 }) }];
  const push = async (seconds: string) => {
    const source = new FakeRegistry();
    const config = { Cmd: ['sleep', seconds], Volumes: { '/data': {} } };
    const platform = { os: 'linux', architecture: 'amd64' };
    const { digest } = source.index('1', [{ ...source.image('one', layers, config), platform }]);
    await uploadImages(source, `http://${registry.host}/v2/team/db`);
    return digest;
  };
  const image = `${proxy.host}/team/db:1`;
  const placement = { constraints: [`node.hostname==${worker.name}`] };
  const db = { image, stop_signal: 'SIGKILL', deploy: { placement } };
  const file = join(folder, 'pulls.yaml');
  writeFileSync(file, JSON.stringify({ services: { db } }));
  const run = async (...words: string[]) => {
    proxy.log.length = 0;
    const output = await cluster.shoal(manager, 'stack', ...words, '-c', file, 'pulls');
    return { output, gets: proxy.log.filter((line) => line.startsWith('GET /v2/team/')) };
  };

  const first = await push('600');
  await cluster.ok(worker, 'pull', image);
  const created = await run('deploy');
  t.regex(created.output, /VOLUME \/data of the image of pulls_db/);
  t.deepEqual(created.gets, ['GET /v2/team/db/manifests/1'], 'the worker reports the VOLUME');
  t.deepEqual((await run('deploy')).gets, []);
  t.deepEqual(proxy.log, ['HEAD /v2/team/db/manifests/1']);

  const second = await push('601');
  const held = await run('diff', '--pull', 'missing');
  t.deepEqual(held.gets, []);
  t.regex(held.output, /pulls_db keeps its image.*newer/);
  const [from, to] = [first, second].map((digest) => `${image}@${digest.slice(0, 19)}`);
  t.true((await run('diff')).output.includes(`${from} -> ${to}`));
  await cluster.shoal(manager, 'stack', 'rm', 'pulls');
});

test.serial(
  'an image from one worker runs on all hosts, even if that worker restarts during the transfer',
  async (t) => {
    const [manager, sender] = [cluster.host(1), cluster.host(3)];
    await cluster.ok(sender, 'import -c', 'CMD ["sleep","600"]', archive(), IMAGE);
    // Limit the bandwidth so that the test can interrupt the transfer.
    await cluster.exec(
      sender,
      ...'tc qdisc add dev eth0 root tbf rate 60mbit burst 256k latency 200ms'.split(' '),
    );
    const before = await sentBytes(sender);
    await cluster.ok(
      manager,
      'service create -d --name web --mode global --stop-grace-period 0s',
      IMAGE,
    );
    await until('half of the image to be sent', async () =>
      (await sentBytes(sender)) - before > IMAGE_BYTES ? true : undefined,
    );
    await cluster.local('kill', '--host', sender.name, '--only', 'agent');
    await cluster.local('start', '--host', sender.name);
    await cluster.running(manager, 'web', 3);
    const sent = (await sentBytes(sender)) - before;
    t.true(sent < 2.6 * IMAGE_BYTES, `${sent} bytes were sent: what had arrived was sent again`);

    const missing = `127.0.0.1:9/own/web@sha256:${'0'.repeat(64)}`;
    await cluster.ok(manager, 'service create -d --name none --no-resolve-image', missing);
    const why = await until('a task to say why it cannot run', async () => {
      const tasks = await cluster.tasks(manager, 'none', []);
      return tasks.find(({ Status }) => Status.State === 'rejected')?.Status.Err;
    });
    t.regex(
      why,
      /^No such image: 127\.0\.0\.1:9\/own\/web@sha256:0+ \(no cluster node has the image/,
    );
  },
);

test.serial('service update --build builds once, and every host runs the result', async (t) => {
  const root = join(folder, 'root');
  writeFileSync(join(root, '.dockerignore'), 'data');
  writeFileSync(join(root, 'Dockerfile'), 'FROM scratch\nCOPY bin /bin\nCMD ["sleep", "601"]');
  await cluster.shoal(cluster.host(1), 'service', 'update', 'web', '--build', root);
  const haveBuilt: boolean[] = [];
  for (const host of cluster.hosts) {
    await until(`the new image to run on ${host.name}`, async () =>
      (await cluster.ok(host, 'ps')).includes('sleep 601'),
    );
    haveBuilt.push(/Build Cache +[1-9]/.test(await cluster.ok(host, 'system df')));
  }
  t.deepEqual(haveBuilt, [true, false, false]);
});

test.serial(
  "a service's builds outlast their tags, pruning and the host that built them",
  async (t) => {
    const [manager, worker, builder] = [cluster.host(1), cluster.host(2), cluster.host(3)];
    await cluster.ok(manager, 'service rm web none');
    const tag = '127.0.0.1:9/own/app:1';
    const build = (version: string) => {
      const root = join(folder, 'root');
      const steps = `COPY bin /bin\nLABEL app=1\nCMD ["sleep", "${version}"]`;
      writeFileSync(join(root, 'Dockerfile'), `FROM scratch\n${steps}`);
      return cluster.ok(builder, 'build -q -t', tag, root);
    };
    const imagesOf = async (host: Host) =>
      (await cluster.ok(host, 'images -aq --no-trunc --filter label=app')).split('\n').sort();
    const has = (host: Host, ...ids: string[]) =>
      until(`${host.name} to have the builds`, async () => {
        const present = await imagesOf(host);
        return ids.every((id) => present.includes(id));
      });
    const prune = (host: Host) => cluster.ok(host, 'system prune -af --filter label=app');
    const update = (line: string) => cluster.ok(manager, `service ${line} -d app`);

    const first = await build('701');
    const flags = `--replicas 0 --stop-grace-period 0s --constraint node.hostname==${worker.name}`;
    await cluster.ok(manager, `service create -d --name app ${flags}`, tag);
    await has(manager, first);
    const second = await build('702');
    await update('update --force');
    const both = [first, second].sort();
    await has(manager, ...both);
    await cluster.ok(builder, 'rmi', tag);
    for (const host of [manager, builder]) {
      await prune(host);
      t.deepEqual(await imagesOf(host), both);
    }

    await cluster.local('kill', '--host', builder.name);
    await has(worker, ...both);
    await cluster.local('stop', '--host', manager.name);
    await cluster.local('restart', '--host', worker.name);
    await prune(worker);
    t.deepEqual(await imagesOf(worker), both);
    await cluster.local('start', '--host', manager.name);
    await cluster.ready(manager, 2);

    await update('rollback');
    await update('update --replicas 1');
    await until('the first build to run', async () =>
      (await cluster.ok(worker, 'ps')).includes('sleep 701'),
    );
    await until('the second build to be released', async () => {
      await prune(worker);
      return (await imagesOf(worker)).join() === first;
    });
  },
);

test.serial(
  "a stack's images outlast the host that built them, and are removed when they leave the history",
  async (t) => {
    const [builder, second, third] = [cluster.host(1), cluster.host(2), cluster.host(3)];
    await cluster.local('start', '--host', third.name);
    await cluster.ready(builder, 3);
    await cluster.ok(builder, 'service rm app');
    const usersBuilds = () => cluster.ok(builder, 'images -aq --filter label=app');
    const before = await usersBuilds();
    t.not(before, '');
    await cluster.ok(builder, 'node promote', second.name, third.name);
    const root = join(folder, 'root');
    const deploy = async (version: number, replicas: number) => {
      const steps = `COPY bin /bin\nLABEL shop=1\nCMD ["sleep", "80${version}"]`;
      writeFileSync(join(root, 'Dockerfile'), `FROM scratch\n${steps}`);
      const update_config = { parallelism: 0, monitor: '1ms' };
      const web = {
        build: '.',
        image: '127.0.0.1:9/own/shop',
        stop_signal: 'SIGKILL',
        deploy: { replicas, update_config },
      };
      writeFileSync(join(root, 'compose.yaml'), JSON.stringify({ services: { web } }));
      await cluster.shoal(builder, 'stack', 'deploy', '-c', join(root, 'compose.yaml'), 'shop');
      const format = '{{.Spec.TaskTemplate.ContainerSpec.Image}}';
      const image = await cluster.ok(builder, 'service inspect shop_web -f', format);
      return cluster.ok(builder, 'image inspect -f {{.Id}}', image);
    };
    const imagesOf = async (host: Host) => {
      // An image has a row for each of its tags.
      const rows = await cluster.ok(host, 'images -aq --no-trunc --filter label=shop');
      return [...new Set(rows.split('\n'))];
    };
    const [first, started, tagged] = [await deploy(1, 0), await deploy(2, 3), await deploy(3, 0)];
    // The tag precedes the copy of this image, which must be removed anyway.
    await cluster.ok(builder, 'tag', tagged, 'mine:1');
    await deploy(4, 0);
    t.regex((await cluster.docker(builder, 'rmi -f', first)).stderr, /release of a stack/);
    await until('a copy of the first image', async () =>
      [...(await imagesOf(second)), ...(await imagesOf(third))].includes(first),
    );
    await until('three managers', async () => {
      const states = await cluster.ok(builder, 'node ls --format {{.ManagerStatus}}');
      return states.match(/Leader|Reachable/g)?.length === 3;
    });

    await cluster.local('kill', '--host', builder.name);
    const rollBack = async (To: number) => {
      await until(`the rollback to ${To}`, async () => {
        const { status, text } = await cluster.api(second, 'POST', '/stacks/shop/rollback', { To });
        if (status !== 200) throw new Error(text);
        return true;
      });
      // Only a successful release displaces another successful one.
      await until(`the end of the rollback to ${To}`, async () => {
        const { text } = await cluster.api(second, 'GET', '/stacks/shop/releases');
        return JSON.parse(text)[0].State === 'deployed';
      });
    };
    await rollBack(1);
    await until('the first spec', async () =>
      (
        await cluster.ok(
          second,
          'service inspect shop_web -f {{.Spec.TaskTemplate.ContainerSpec.Image}}',
        )
      ).includes(first.slice(7, 19)),
    );
    await cluster.ok(second, 'service scale -d shop_web=2');
    await until('the first image to run', async () =>
      `${await cluster.ok(second, 'ps')}${await cluster.ok(third, 'ps')}`.includes('sleep 801'),
    );

    // These releases alternate between the first and the last image, until no other is retained.
    for (let to = 4; to < 13; to++) await rollBack(to);
    await cluster.local('start', '--host', builder.name);
    for (const host of cluster.hosts) {
      await until(
        `${host.name} to remove the second image`,
        async () => !(await imagesOf(host)).includes(started),
      );
    }
    t.true((await imagesOf(builder)).includes(first));

    await cluster.shoal(second, 'stack', 'rm', 'shop');
    for (const host of cluster.hosts) {
      const kept = host === builder ? tagged : '';
      await until(`${host.name} to remove the stack's images`, async () => {
        if ((await imagesOf(host)).join() === kept) return true;
        throw new Error(await cluster.ok(host, 'images -a --digests --filter label=shop'));
      });
    }
    t.is(await usersBuilds(), before, "the copies of a user's builds stay");
  },
);

test.serial('a task with a private image fails over after its login has expired', async (t) => {
  const [manager, runner, spare] = [cluster.host(1), cluster.host(2), cluster.host(3)];
  const registry = await new FakeRegistry().start(manager.address.replace(/\d+$/, '254'));
  t.teardown(() => registry.stop());
  const tar = Buffer.concat(await Array.fromAsync(busyboxRootfs()));
  const config = { Cmd: ['sleep', '900'], Labels: { private: '1' } };
  registry.image('1', [{ tar, gzip: gzipSync(tar, { level: 1 }) }], config);
  let login = `Basic ${Buffer.from('job:token').toString('base64')}`;
  registry.fault = ({ headers }, response) =>
    headers.authorization !== login &&
    refuse(response, 401, 'UNAUTHORIZED', 'expired', { 'www-authenticate': 'Basic realm="r"' });
  const allow = (host: Host) => cluster.ok(manager, 'node update --label-add app=1', host.name);
  const tagsOn = (host: Host) =>
    cluster.ok(host, 'images -a --filter label=private --format {{.Tag}}');
  const reasons = async () => {
    const { body } = await cluster.api(manager, 'GET', '/cluster/server-loss?stack=app&unknown=1');
    return (body as ServerLossJson[])[0]?.Reasons?.map(({ Code }) => Code) ?? [];
  };

  // The task has only one active node. Of the other two, the copy prefers the one that meets the constraint.
  await allow(runner);
  await allow(spare);
  await cluster.ok(manager, 'node update --availability pause', spare.name);
  await cluster.ok(manager, 'node update --availability pause', manager.name);
  const spec = {
    Name: 'app_web',
    Labels: { 'com.docker.stack.namespace': 'app' },
    TaskTemplate: {
      ContainerSpec: { Image: `${registry.host}/private/web:1` },
      Placement: { Constraints: ['node.labels.app==1'] },
    },
  };
  const auth = Buffer.from('{"username":"job","password":"token"}').toString('base64url');
  const created = await cluster.api(manager, 'POST', '/services/create', spec, {
    headers: { 'x-registry-auth': auth },
  });
  t.is(created.status, 201, created.text);
  const [first] = await cluster.running(manager, 'app_web', 1);
  login = 'expired';
  await until('a copy on a second node', async () => (await tagsOn(spare)) !== '');
  t.deepEqual([await tagsOn(spare), await tagsOn(manager)], ['<none>', '']);

  // Only the first host can take the task, so it has to fetch the image from the copy.
  await cluster.ok(manager, 'node update --availability active --label-add app=1', manager.name);
  await until(
    'the managers to count the copy',
    async () => !(await reasons()).includes('image-source'),
  );
  await cluster.local('kill', '--host', runner.name);
  await until('the task to run on the first host', async () =>
    (await cluster.ok(manager, 'ps')).includes('sleep 900'),
  );
  const tasks = await cluster.tasks(manager, 'app_web', []);
  t.is(tasks.filter(({ ID }) => ID !== first?.ID).length, 1, 'the first replacement has started');
});
