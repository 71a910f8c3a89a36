// Deploys a stack file with commonly used settings on one host, including device-backed volumes, log drivers and
// host-gateway.
import { execFile } from 'node:child_process';
import { mkdir, mkdtemp, readdir, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import test from 'ava';
import { CLI } from '../support/cli.ts';
import { IMAGE, PAGE, type TaskView, TestCluster, until } from './support/cluster.ts';

const cluster = new TestCluster('e2e-stck');
let folder: string;
test.before(async () => {
  folder = await mkdtemp(join(tmpdir(), 'shoal stack-'));
  await cluster.up(1, 1);
});
test.after.always(async () => {
  await cluster.down();
  await rm(folder, { recursive: true, force: true });
});

const stackFile = (device: string) => `
services:
  web:
    image: ${IMAGE}
    extra_hosts: ["host.docker.internal:host-gateway"]
    ports: [{target: 80, published: 8088, mode: host}]
    networks: [back]
    volumes: ["memory:/memory", "folder:/folder"]
    logging: {driver: local, options: {max-size: 1m, max-file: "2"}}
    deploy:
      placement: {preferences: [{spread: node.labels.zone}, {spread: engine.labels.rack}]}
  quiet:
    image: ${IMAGE}
    command: ["sh", "-c", "echo unheard; sleep 100000"]
    logging: {driver: none}
networks:
  back: {driver_opts: {com.docker.network.bridge.name: br0}}
volumes:
  memory: {driver_opts: {type: tmpfs, device: tmpfs, o: size=2m}}
  folder: {driver_opts: {type: none, device: ${JSON.stringify(device)}, o: bind}}
`;

test.serial(
  'a stack file with devices, log drivers and host-gateway deploys and runs',
  async (t) => {
    const host = cluster.host(1);
    const device = join(folder, 'device');
    await cluster.exec(host, 'mkdir', device);
    const file = join(folder, 'stack.yaml');
    await writeFile(file, stackFile(device));
    await cluster.ok(host, 'stack deploy --resolve-image never -c', file, 'shop');
    const [web] = await cluster.running(host, 'shop_web', 1);
    const [quiet] = await cluster.running(host, 'shop_quiet', 1);
    if (web === undefined || quiet === undefined) throw new Error('no task');

    const there = await cluster.execIn(web, 'sh', '-c', 'echo kept > /folder/file; df -m /memory');
    t.regex(there.stdout, /tmpfs +2 /);
    t.deepEqual(await readdir(device), ['file']);
    await until('the host to answer by its name', async () => {
      const url = `http://host.docker.internal:8088${PAGE}`;
      return (await cluster.execIn(web, `timeout 2 wget -q -O- ${url}`)).stdout.startsWith('Hello');
    });
    // The name also reaches a server that runs directly on the host.
    await writeFile(join(folder, 'page'), 'from the host');
    await cluster.exec(host, 'busybox', 'httpd', '-p', '8089', '-h', folder);
    const own = await cluster.execIn(web, 'wget -q -O- http://host.docker.internal:8089/page');
    t.is(own.stdout, 'from the host');
    t.regex(await cluster.ok(host, 'ps --filter publish=8088'), /0\.0\.0\.0:8088->80\/tcp/);
    const id = quiet.Status.ContainerStatus?.ContainerID ?? '';
    const logs = await cluster.docker(host, `logs ${id}`);
    t.regex(logs.stderr, /configured logging driver does not support reading/);
    const all = await cluster.docker(host, 'service logs shop_quiet');
    t.regex(all.stderr, /configured logging driver does not support reading/);
  },
);

test.serial(
  'volume device mounts survive a daemon crash and are released with their last container',
  async (t) => {
    const host = cluster.host(1);
    const mounted = async () =>
      (await cluster.exec(host, 'cat', '/proc/self/mountinfo')).stdout.match(
        /shop_\w+(?=\/_data )/g,
      );
    t.deepEqual((await mounted())?.toSorted(), ['shop_folder', 'shop_memory']);
    const [before] = await cluster.running(host, 'shop_web', 1);
    await cluster.local('kill', '--host', host.name, '--only', 'agent');
    await until(
      'the daemon to answer',
      async () => (await cluster.docker(host, 'node ls')).code === 0,
    );
    const [after] = await cluster.running(host, 'shop_web', 1);
    t.is(after?.ID, before?.ID);
    t.deepEqual((await mounted())?.toSorted(), ['shop_folder', 'shop_memory']);
    // A power loss removes both the mounts and the containers.
    await cluster.local('kill', '--host', host.name);
    await cluster.local('start', '--host', host.name);
    const again = await until('a new task with its volumes', async () => {
      const [task] = await cluster.running(host, 'shop_web', 1);
      if (task === undefined || task.ID === before?.ID) return undefined;
      return (await cluster.execIn(task, 'cat /folder/file')).stdout;
    });
    t.is(again, 'kept\n');
    await cluster.ok(host, 'stack rm shop');
    await until('the volumes to be unmounted', async () => (await mounted()) === null);
    for (const name of ['shop_memory', 'shop_folder']) {
      await until(`volume ${name} to be removed`, async () => {
        return (await cluster.docker(host, 'volume rm', name)).code === 0;
      });
    }
    t.deepEqual(await readdir(join(folder, 'device')), ['file']);
  },
);

const ORDERED = `
services:
  web:
    image: order-app
    platform: linux/${process.arch === 'x64' ? 'amd64' : process.arch}
    build:
      secrets: [token]
      additional_contexts: {base: "service:base"}
      pull: true
    secrets: [{source: key, mode: 0400}, empty]
    volumes: ["steps:/steps"]
    pre_start: [{image: order-app, command: cp /made /steps/made}]
    depends_on:
      db: {condition: service_healthy}
      prepare: {condition: service_completed_successfully}
  base:
    scale: 0
    build:
      additional_contexts: {extra: ./extra}
      extra_hosts: {mirror: 192.0.2.7}
      dockerfile_inline: |
        FROM ${IMAGE}
        COPY --from=extra file /extra
        RUN grep mirror /etc/hosts
  prepare:
    image: order-app
    command: cat /made
  db:
    image: ${IMAGE}
    command: ["sh", "-c", "sleep 1; touch /up; exec sleep 1001"]
    healthcheck: {test: test -e /up, interval: 200ms, retries: 500}
secrets:
  key: {file: ./key}
  token: {file: ./token}
  empty: {file: /dev/null}
volumes:
  steps:
`;

test.serial(
  'shoal stack deploy builds images, waits for dependencies and rotates secrets',
  async (t) => {
    const host = cluster.host(1);
    await writeFile(join(folder, 'compose.yaml'), ORDERED);
    const step = 'RUN --mount=type=secret,id=token cat /extra /run/secrets/token >/made';
    await writeFile(join(folder, 'Dockerfile'), `FROM base\n${step}\n`);
    await mkdir(join(folder, 'extra'));
    await writeFile(join(folder, 'extra/file'), 'old ');
    await writeFile(join(folder, 'token'), 'build\n');
    await writeFile(join(folder, 'key'), 'first');
    const deploy = () =>
      cluster.shoal(host, 'stack', 'deploy', '-c', join(folder, 'compose.yaml'), 'order');
    await deploy();
    const read = async () => {
      const [task] = await cluster.running(host, 'order_web', 1);
      return (
        task &&
        (await cluster.execIn(task, 'cat /made /steps/made /run/secrets/empty /run/secrets/key'))
          .stdout
      );
    };
    t.is(await read(), 'old build\nold build\nfirst');
    const jobs = await cluster.ok(host, 'service ps --format {{.CurrentState}} order_prepare');
    t.regex(jobs, /^Complete/);
    await writeFile(join(folder, 'key'), 'second');
    await writeFile(join(folder, 'extra/file'), 'new ');
    await deploy();
    t.is(await read(), 'new build\nnew build\nsecond');
    t.regex(await cluster.ok(host, 'service logs --raw order_prepare'), /^new build$/m);
    t.regex(
      await cluster.ok(host, 'secret ls --format {{.Name}}'),
      /^order_empty\norder_key\.\w+$/,
    );
    await cluster.shoal(host, 'stack', 'rm', 'order');
    t.is(await cluster.ok(host, 'service ls -q'), '');
  },
);

/** Each step appends a line to a volume. The second step fails while the volume has the file `block`. */
const migrating = (version: number, check = 'true') => `
services:
  check: {image: ${IMAGE}, command: [sh, -c, "${check}"], restart: "no"}
  web:
    image: ${IMAGE}
    command: [sleep, "1002"]
    stop_grace_period: 0s
    environment: {VERSION: "${version}"}
    healthcheck: {test: "true", interval: 100ms}
    secrets: [key]
    volumes: ["data:/data"]
    depends_on: {check: {condition: service_completed_successfully}}
    deploy: {update_config: {monitor: 100ms}, rollback_config: {monitor: 100ms}}
    pre_start:
      - command: [sh, -c, "echo migrate $$VERSION $$(cat /run/secrets/key) >>/data/log"]
      - command: [sh, -c, "echo seed $$VERSION >>/data/log; ! cat /data/block"]
secrets:
  key: {content: secret}
volumes:
  data:
`;

test.serial('pre_start steps run once, and a failure leaves the old version running', async (t) => {
  const host = cluster.host(1);
  const file = join(folder, 'migrating.yaml');
  const deploy = async (text: string, ...flags: string[]) => {
    await writeFile(file, text);
    return cluster.shoal(host, 'stack', 'deploy', '-c', file, ...flags, 'steps');
  };
  /** Runs a command in the only replica, and returns its output. */
  const inReplica = async (script: string) => {
    const [task] = await cluster.running(host, 'steps_web', 1);
    return task && (await cluster.execIn(task, 'sh', '-c', script)).stdout;
  };
  /** Returns the version of the replica, and the steps that have run since the last call. */
  const news = () => inReplica('echo version $VERSION; cat /data/log; : >/data/log');

  await t.throwsAsync(deploy(migrating(1, 'echo no database; exit 3')), {
    message: /steps_check: .*will not be retried: .*exit \(3\)\nLast log lines:\n {2}no database/,
  });
  t.is((await cluster.tasks(host, 'steps_check', [])).length, 1);
  await deploy(migrating(1));
  t.is(await news(), 'version 1\nmigrate 1 secret\nseed 1\n');

  await inReplica('echo table is locked >/data/block');
  await t.throwsAsync(deploy(migrating(2), '--no-atomic'), {
    message: /pre_start step 2 of 2 failed: .*exit \(1\)\nLast log lines:\n {2}table is locked/,
  });
  t.like((await cluster.api(host, 'GET', '/services/steps_web/failures')).body, {
    Slots: [{ Name: 'steps_web.pre-start-2', ExitCode: 1, Outcome: 'paused' }],
    Log: { Lines: ['table is locked'] },
  });
  t.is(await news(), 'version 1\nmigrate 2 secret\nseed 2\n');
  await inReplica('rm /data/block');
  await deploy(migrating(2));
  t.is(await news(), 'version 2\nseed 2\n');

  // The docker client does not know the steps. They are kept, and a restart does not run them.
  await cluster.ok(host, 'service update --force steps_web');
  t.is(await news(), 'version 2\n');
  await cluster.ok(host, 'service update --env-add VERSION=3 steps_web');
  t.is(await news(), 'version 3\nmigrate 3 secret\nseed 3\n');

  // A one-off task has the service's variables, secrets and volumes, and the client's streams.
  const script = 'cat >>/data/log; echo $VERSION $(cat /run/secrets/key); exit 7';
  const line = [CLI, '-H', `unix://${host.socket}`, 'run', '--stack', 'steps', 'web', 'sh', '-c'];
  const oneOff = promisify(execFile)(process.execPath, [...line, script]);
  oneOff.child.stdin?.end('input\n');
  t.like(await t.throwsAsync(oneOff), { code: 7, stdout: '3 secret\n' });
  t.is(await news(), 'version 3\ninput\n');
  const second = 'echo second; exit; sleep 1002';
  await t.throwsAsync(promisify(execFile)(process.execPath, [...line, second]), {
    message: /second server on volume steps_data/,
  });
  const allowed = line.toSpliced(4, 0, '--allow-shared-volumes');
  const sharing = promisify(execFile)(process.execPath, [...allowed, second]);
  sharing.child.stdin?.end();
  t.is((await sharing).stdout, 'second\n');
  const dump = promisify(execFile)(process.execPath, [...line, 'seq 500000'], { maxBuffer: 1e7 });
  const numbers = Array.from({ length: 500_000 }, (_, index) => `${index + 1}\n`).join('');
  t.true((await dump).stdout === numbers);
  const stopped = promisify(execFile)(process.execPath, [...line, 'echo dumped; sleep 1003']);
  await new Promise((resolve) => stopped.child.stdout?.once('data', resolve));
  // Only the client receives the output.
  const running = await cluster.ok(host, 'ps --filter name=steps_web.run. --format {{.Names}}');
  const oneOffId = running.trim().split('.').at(-1) ?? '';
  t.notRegex(await cluster.ok(host, 'service logs steps_web'), /dumped/);
  t.regex(JSON.stringify(await cluster.api(host, 'GET', `/logs?task=${oneOffId}`)), /has no log/);
  const inspect = `inspect --format {{.HostConfig.LogConfig.Type}} ${running.trim()}`;
  t.is((await cluster.ok(host, inspect)).trim(), 'none');
  stopped.child.kill('SIGINT');
  t.like(await t.throwsAsync(stopped), { code: 130 });
  await until('the removal of the one-off tasks', async () => {
    return !(await cluster.ok(host, 'ps -a --format {{.Names}}')).includes('steps_web.run.');
  });
  await cluster.shoal(host, 'stack', 'rm', 'steps');
});

const importing = (version: number) => `
services:
  db:
    image: ${IMAGE}
    command: [httpd, -f, -p, "80"]
    environment: {VERSION: "${version}"}
    stop_grace_period: 0s
    volumes: ["data:/data"]
    healthcheck: {test: "echo importing; false", interval: 200ms, retries: 1}
volumes:
  data:
`;

test.serial(
  'whatever stops a task that is still initializing its data warns about it',
  async (t) => {
    const host = cluster.host(1);
    const file = join(folder, 'importing.yaml');
    const stack = async (...args: string[]) => {
      const command = [CLI, '-H', `unix://${host.socket}`, 'stack', ...args, 'slow'];
      return (await promisify(execFile)(process.execPath, command)).stderr;
    };
    const deploy = async (version: number) => {
      await writeFile(file, importing(version));
      const warnings = await stack('deploy', '--detach', '--resolve-image', 'never', '-c', file);
      await until(`the failing health check of version ${version}`, async () => {
        const tasks = await cluster.tasks(host, 'slow_db', []);
        // An update would wait for a task that does not listen yet.
        const isReported = ({ Status }: TaskView) =>
          !Status.Importing && /initializing.*: importing$/.test(Status.Err ?? '');
        return (
          tasks.length === version &&
          tasks.some((task) => task.DesiredState === 'running' && isReported(task))
        );
      });
      return warnings;
    };
    const incomplete = /stopped before it was healthy, so its volume at \/data may be incomplete/;
    t.notRegex(await deploy(1), incomplete);
    t.regex(await deploy(2), incomplete);
    t.regex(
      await cluster.ok(host, 'service ps --no-trunc --format {{.Error}} slow_db'),
      incomplete,
    );
    t.regex(await stack('rm'), incomplete);
  },
);
