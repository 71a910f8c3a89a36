// The containers of a Compose project restart in place, on one host whose power cut loses the page cache.
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import test from 'ava';
import { PowerCutHost } from '../power-cuts/host.ts';
import { IMAGE, until } from './support/cluster.ts';

const host = new PowerCutHost('e2e-rst');
const containers = { web: '', side: '', peer: '', once: '' };
type Name = keyof typeof containers;

const exec = (name: Name, script: string) => host.docker(`exec ${containers[name]} sh -c`, script);
const inspect = (name: Name, format: string) => host.docker('inspect -f', format, containers[name]);
const deploy = () =>
  host.shoal(
    'stack',
    'deploy',
    '--resolve-image=never',
    '-c',
    join(host.scratch, 'compose.yaml'),
    'app',
  );

/** Waits until the managers have a running status of the container's run with this number. */
async function untilRun(name: Name, restarts: number): Promise<void> {
  await until(`run ${restarts} of ${name}`, async () => {
    const own = await inspect(name, '{{.RestartCount}} {{.State.Status}}');
    const tasks = `service ps -f desired-state=running --format {{.CurrentState}} app_${name}`;
    return own === `${restarts} running` && (await host.docker(tasks)).startsWith('Running');
  });
}

test.before(async () => {
  await host.up();
  await host.docker('swarm init');
  const service = (script: string) => ({
    image: IMAGE,
    entrypoint: ['sh', '-c', script],
    init: true,
    restart: 'always',
    deploy: { update_config: { monitor: '100ms' } },
  });
  const web = {
    ...service(
      'rm -f /tmp/sick; echo >>/runs; echo run $$(wc -l </runs); httpd -p 80 -h /site; exec sleep 600',
    ),
    healthcheck: {
      test: 'test ! -e /tmp/sick',
      interval: '300ms',
      retries: 1,
      start_period: '5s',
      start_interval: '100ms',
    },
    ports: [{ target: 80, published: 8080, mode: 'host' }],
    volumes: ['./site:/site:ro'],
    // With this capability, each run gets a new network namespace.
    cap_add: ['NET_ADMIN'],
    secrets: ['key'],
    configs: ['settings'],
  };
  const files = {
    'site/index.html': 'page ',
    key: 'secret ',
    settings: 'config ',
    'compose.yaml': JSON.stringify({
      services: {
        web,
        // This container ignores its stop signal, so it keeps the old namespace of `web` alive.
        side: {
          ...service('trap "" TERM; exec sleep 600'),
          stop_grace_period: '1s',
          network_mode: 'service:web',
        },
        peer: service('exec sleep 600'),
        once: { ...service('exec httpd -f -p 80'), restart: 'no' },
      },
      secrets: { key: { file: './key' } },
      configs: { settings: { file: './settings' } },
    }),
  };
  mkdirSync(join(host.scratch, 'site'));
  for (const [name, text] of Object.entries(files)) writeFileSync(join(host.scratch, name), text);
  await deploy();
  for (const name of ['web', 'side', 'peer', 'once'] as const)
    containers[name] = await host.docker(`ps -q -f name=app_${name}`);
});
test.after.always(() => host.down());

test.serial('a crash keeps the files and the address, and ends the connections', async (t) => {
  const address = await exec('web', 'echo rows >/db && sync /db && hostname -i');
  // The client does not read, so the server's socket still has unsent data at the crash.
  await host.docker(`exec -d ${containers.web} nc -l -p 9 -e cat /dev/zero`);
  await host.docker(`exec -d ${containers.peer} sh -c`, 'until nc web 9 -e sleep 600; do :; done');
  const isConnected = async () => /:9 +ESTABLISHED/.test(await exec('peer', 'netstat -tn'));
  await until('the connection', isConnected);
  await exec('web', 'killall -9 sleep').catch(() => undefined);
  await untilRun('web', 1);
  t.is(await exec('web', 'cat /db; hostname -i'), `rows\n${address}`);
  t.false(await isConnected());
  await untilRun('side', 1);
  t.is(await exec('side', 'wget -qO- http://127.0.0.1'), 'page');
  t.notRegex(await host.docker('service ps --format {{.CurrentState}} app_side'), /Failed/);
});

test.serial('a restarted container has no socket of the previous run', async (t) => {
  // The client closes first, which leaves its socket in TIME_WAIT.
  await exec('peer', 'nc web 80 -e true; killall -9 sleep').catch(() => undefined);
  await untilRun('peer', 1);
  t.notRegex(await exec('peer', 'netstat -tn'), /^tcp/m);
  t.is(await exec('peer', 'wget -qO- http://web'), 'page');
});

test.serial('a failed health check and "docker restart" start the same container', async (t) => {
  await exec('web', 'touch /tmp/sick');
  await untilRun('web', 2);
  await host.docker(`restart ${containers.web}`);
  t.is(await inspect('web', '{{.RestartCount}} {{.State.Status}}'), '3 running');
  await untilRun('web', 3);
  const history = await host.docker('service ps --no-trunc --format {{.ID}}{{.Error}} app_web');
  const unhealthy = /^(\w+)"task: unhealthy/m.exec(history)?.[1] ?? history;
  t.is(await host.docker('service logs --raw --tail 1', unhealthy), 'run 2');
  t.is(await host.docker('service logs --raw app_web'), 'run 1\nrun 2\nrun 3\nrun 4');
});

test.serial('a task that its restart policy has left stopped passes its files on', async (t) => {
  const restart = () => host.shoal('restart', '--stack', 'app', 'once');
  await exec('once', 'mkdir /store && echo rows >/store/db && rm /bin/vi');
  const end = async () => {
    await host.docker(`kill ${containers.once}`);
    const wanted = 'service ps -q -f desired-state=running app_once';
    await until('the end of the task', async () => (await host.docker(wanted)) === '');
  };
  for (const startAgain of [restart, deploy]) {
    await end();
    await startAgain();
    containers.once = await host.docker('ps -q -f name=app_once');
    t.is(await exec('once', 'cat /store/db; test -e /bin/vi || echo gone'), 'rows\ngone');
  }
  const recreate = host.shoal('restart', '--recreate', '--stack', 'app', 'once');
  await t.throwsAsync(recreate, { message: /\/store/ });
  await end();
  await host.shoal('restart', '--recreate', '--yes', '--stack', 'app', 'once');
  containers.once = await host.docker('ps -q -f name=app_once');
  t.is(await exec('once', 'test -e /store || echo new'), 'new');
});

test.serial('a power loss keeps the files, and the secrets and shipped files return', async (t) => {
  await host.cutPower();
  await host.boot();
  await Promise.all([untilRun('web', 4), untilRun('peer', 2)]);
  t.is(await exec('web', 'cat /run/secrets/key /settings /db'), 'secret config rows');
  t.is(await exec('peer', 'wget -qO- http://web'), 'page');
  t.regex(await host.docker(`port ${containers.web}`), /:8080/);
  const isServed = async () => (await exec('side', 'wget -qO- http://127.0.0.1')) === 'page';
  await until('the shared network', isServed);
});

test.serial(
  '"shoal restart" keeps the container, and only --recreate deletes its files',
  async (t) => {
    await exec('web', 'mkdir /store && echo rows >/store/db');
    await host.shoal('restart', '--stack', 'app', 'web');
    await untilRun('web', 5);
    t.is(await exec('web', 'cat /store/db'), 'rows');
    const recreate = ['restart', '--recreate', '--stack', 'app', 'web'];
    await t.throwsAsync(host.shoal(...recreate), { message: /\/store/ });
    await host.shoal(...recreate, '--yes');
    t.not(await host.docker('ps -q -f name=app_web'), containers.web);
  },
);
