// Tests devices, confinement, log drivers and secret drivers for tasks on three hosts. Each host runs its receivers on
// its own loopback interface.
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test from 'ava';
import { cloudEnvironment } from '../support/fake-cloud.ts';
import { type Host, IMAGE, TestCluster, until } from './support/cluster.ts';

const cluster = new TestCluster('e2e-drv');
const FOLDER = `${process.env.SHOAL_LOCAL_STATE ?? '/var/lib/shoal-local'}/${cluster.name}`;
const FILES = mkdtempSync(join(tmpdir(), 'shoal-e2e-drivers-'));
const [HTTP_PORT, TCP_PORT] = [8088, 5140];
const ENVIRONMENT = {
  ...cloudEnvironment(HTTP_PORT),
  AWS_CONFIG_FILE: `${FILES}/none`,
  AWS_SHARED_CREDENTIALS_FILE: `${FILES}/none`,
  GOOGLE_APPLICATION_CREDENTIALS: `${FILES}/google.json`,
};
const SETTINGS = {
  'node-generic-resources': ['gpu=GPU-a', 'gpu=GPU-b'],
  'log-driver': 'splunk',
  'log-opts': { 'splunk-url': `http://127.0.0.1:${HTTP_PORT}`, 'splunk-token': 'hidden-token' },
};
const QUICK = '-d --no-resolve-image --stop-grace-period 0s';
let manager: Host;

const write = (name: string, content: object): string => {
  writeFileSync(`${FILES}/${name}`, JSON.stringify(content));
  return `${FILES}/${name}`;
};
/** Starts a background process on a host. The process stops with the host. */
const serve = (host: Host, ...command: string[]) =>
  cluster.exec(host, 'sh', '-c', '"$@" </dev/null >/dev/null 2>&1 &', 'sh', ...command);
const deploy = (stack: string, file: object) =>
  cluster.shoal(
    manager,
    'stack',
    'deploy',
    '--resolve-image',
    'never',
    '-c',
    write('stack.yaml', file),
    stack,
  );
const printed = async (service: string, count: number, script: string) =>
  Promise.all(
    (await cluster.running(manager, service, count)).map(async (task) => ({
      task,
      text: (await cluster.execIn(task, 'sh -c', script)).stdout.trim(),
    })),
  );
const shows = (service: string, words: RegExp) =>
  until(`${words} in the tasks of ${service}`, async () => {
    const text = JSON.stringify(
      (await cluster.tasks(manager, service, [])).map(({ Status }) => Status),
    );
    if (!words.test(text)) throw new Error(text);
    return text;
  });

test.before(async (t) => {
  for (const name of Object.keys(process.env))
    if (name.startsWith('AWS_')) delete process.env[name];
  Object.assign(process.env, ENVIRONMENT);
  write('google.json', { type: 'authorized_user', refresh_token: 'hidden-refresh' });
  await cluster.down();
  mkdirSync(FOLDER, { recursive: true });
  writeFileSync(`${FOLDER}/shoald.args`, `--config-file\n${write('daemon.json', SETTINGS)}\n`);
  await cluster.up(3, 2);
  manager = cluster.host(1);
  // Refuse to run any test unless every daemon uses the fake endpoints instead of the real cloud APIs.
  for (const { name } of cluster.hosts) {
    const [, pid] = /^shoald (\d+)$/m.exec(await cluster.local('pids', '--host', name)) ?? [];
    const found = readFileSync(`/proc/${pid}/environ`, 'utf8').split('\0');
    for (const pair of Object.entries(ENVIRONMENT)) t.true(found.includes(pair.join('=')), pair[0]);
  }
});
test.after.always(async () => {
  await cluster.down();
  rmSync(FILES, { recursive: true, force: true });
});

test.serial('each task gets only the GPU that is reserved for it', async (t) => {
  const devices = ['GPU-a', 'GPU-b'].map((name) => ({
    name,
    containerEdits: { deviceNodes: [{ path: `/dev/${name}`, hostPath: '/dev/zero' }] },
  }));
  const file = write('cdi.json', { cdiVersion: '0.6.0', kind: 'nvidia.com/gpu', devices });
  for (const host of cluster.hosts)
    await cluster.exec(host, 'install', '-D', file, '/run/cdi/gpu.json');
  await cluster.create(manager, 'train', `${QUICK} --replicas 7 --generic-resource gpu=1`);
  const seen = await printed(
    'train',
    6,
    'echo $DOCKER_RESOURCE_GPU /dev/GPU-* $(head -c 3 /dev/GPU-* | wc -c)',
  );
  for (const { text } of seen) t.regex(text, /^(GPU-[ab]) \/dev\/\1 3$/);
  t.is(new Set(seen.map(({ task, text }) => task.NodeID + text)).size, 6);
  await shows('train', /insufficient/);
  t.like((await cluster.api(manager, 'GET', '/info')).body, {
    CDISpecDirs: ['/etc/cdi', '/var/run/cdi'],
  });
  await cluster.ok(manager, 'service rm train');
});

test.serial(
  "a stack's seccomp, no-new-privileges, AppArmor, SELinux and swap settings apply to its tasks",
  async (t) => {
    write('profile.json', {
      defaultAction: 'SCMP_ACT_ALLOW',
      syscalls: [{ names: ['mkdir', 'mkdirat'], action: 'SCMP_ACT_ERRNO', errnoRet: 95 }],
    });
    const common = { image: IMAGE, command: 'sleep 10000', stop_grace_period: '0s' };
    const services = {
      tight: {
        ...common,
        deploy: { mode: 'global' },
        mem_limit: '64m',
        memswap_limit: '96m',
        security_opt: ['no-new-privileges', 'seccomp=profile.json', 'label=level:s0:c1,c2'],
      },
      loose: {
        ...common,
        security_opt: ['seccomp=unconfined', 'apparmor=unconfined', 'label=disable'],
      },
    };
    await deploy('safe', { services });
    const script =
      'grep NoNewPrivs /proc/self/status; mkdir /x 2>&1; cd /sys/fs/cgroup; cat memory/memory.memsw.limit_in_bytes memory.swap.max';
    const tight = await printed('safe_tight', 3, script);
    for (const { text } of tight)
      t.regex(text, /^NoNewPrivs:\t1\n.*not supported\n(100663296|33554432)$/i);
    const [loose] = await printed('safe_loose', 1, 'grep ^Seccomp /proc/self/status');
    t.is(
      loose?.text,
      (await cluster.exec(manager, 'grep', '^Seccomp', '/proc/self/status')).stdout.trim(),
    );
    // The kernel may support neither AppArmor nor SELinux, so check the containers' settings instead.
    const options = (found: typeof loose) =>
      cluster.ok(
        manager,
        'container inspect -f {{.HostConfig.SecurityOpt}}{{.HostConfig.MemorySwap}}',
        found?.task.Status.ContainerStatus?.ContainerID ?? '',
      );
    t.regex(await options(loose), /apparmor=unconfined.*label=disable/);
    t.regex(await options(tight[0]), /label=level:s0:c1,c2\]100663296/);
    t.notRegex(await deploy('safe', { services }), /Updating/);
    await cluster.ok(manager, 'service rm safe_tight safe_loose');
  },
);

/**
 * Appends everything received over TCP and on the journal socket to a file. It is Perl because Node lacks Unix datagram
 * sockets.
 */
const RECEIVER = `use IO::Socket; open F, '>>', shift; $SIG{CHLD} = 'IGNORE';
sub drain { syswrite F, $_ while sysread $_[0], $_, 65536; exit }
mkdir '/run/systemd'; mkdir '/run/systemd/journal';
fork or drain(IO::Socket::UNIX->new(Type => SOCK_DGRAM, Local => '/run/systemd/journal/socket'));
$server = IO::Socket::INET->new(LocalAddr => '127.0.0.1:${TCP_PORT}', Listen => 9);
while ($client = $server->accept) { fork or drain($client) }`;

test.serial('task output reaches each log driver and docker service logs', async (t) => {
  const received = `${FILES}/received`;
  for (const host of cluster.hosts) {
    await serve(
      host,
      process.execPath,
      join(import.meta.dirname, '../support/fake-cloud.ts'),
      String(HTTP_PORT),
      received,
    );
    await serve(host, 'perl', '-e', RECEIVER, received);
  }
  const tcp = `address=tcp://127.0.0.1:${TCP_PORT}`;
  const drivers = [
    ['splunk', 'splunk-index=shop', /Splunk hidden-token.*by-splunk.*index.*shop/],
    [
      'awslogs',
      'awslogs-group=shop --log-opt awslogs-create-group=true',
      /PutLogEvents.*INSTANCE.*eu-north-1.*by-awslogs/,
    ],
    ['gcplogs', 'cache-compress=true', /Bearer hidden-of-file.*projects\/shop.*by-gcplogs/],
    ['syslog', `syslog-${tcp}`, /<30>.*by-syslog/],
    ['gelf', `gelf-${tcp}`, /"short_message":"by-gelf"/],
    ['fluentd', `fluentd-${tcp}`, /log.by-fluentd/],
    ['journald', 'tag=shop', /MESSAGE.{1,9}by-journald/s],
  ] as const;
  for (const [name, option] of drivers) {
    await cluster.create(
      manager,
      name,
      `${QUICK} --log-driver ${name} --log-opt ${option}`,
      'sh',
      '-c',
      `echo by-${name}; sleep 10000`,
    );
  }
  await cluster.ok(cluster.host(3), `run --rm --log-opt splunk-source=once ${IMAGE} echo by-run`);
  for (const [name, , line] of drivers) {
    await until(`the line by ${name}`, async () => line.test(readFileSync(received, 'latin1')));
    await cluster.running(manager, name, 1);
    t.is(await cluster.ok(manager, 'service logs --raw', name), `by-${name}`);
  }
  await until('the line of a removed container', async () =>
    /by-run.*once/.test(readFileSync(received, 'latin1')),
  );
  await cluster.ok(manager, 'service rm', ...drivers.map(([name]) => name));
});

test.serial(
  'tasks wait for their secret driver, which needs to run on only one manager',
  async (t) => {
    for (const mode of ['same', 'each', 'deny', 'torn'])
      await cluster.ok(manager, `secret create --driver vault --label mode=${mode} ${mode}`);
    t.is(await cluster.ok(manager, 'secret inspect -f {{.Spec.Driver.Name}} same'), 'vault');
    await cluster.create(manager, 'early', `${QUICK} --mode global --secret each`);
    await shows('early', /not found: run the plugin on the managers/);
    await cluster.exec(cluster.host(2), 'mkdir', '-p', '/run/docker/plugins');
    await serve(
      cluster.host(2),
      process.execPath,
      join(import.meta.dirname, 'support/secret-plugin.ts'),
      '/run/docker/plugins/vault.sock',
    );
    await cluster.running(manager, 'early', 3);
    await cluster.create(
      manager,
      'app',
      `${QUICK} --constraint node.role==worker --secret same --secret each`,
    );
    const [first] = await cluster.running(manager, 'app', 1);
    await cluster.ok(manager, 'service scale -d app=2');
    for (const { task, text } of await printed('app', 2, 'cd /run/secrets; cat same each')) {
      t.is(text, `hidden-same-${first?.ID}hidden-each-${task.ID}`);
    }
    for (const name of ['deny', 'torn'])
      await cluster.create(manager, name, `${QUICK} --restart-condition none --secret ${name}`);
    await shows('deny', /rejected.*no such path/);
    t.false((await shows('torn', /rejected/)).includes(btoa('hidden')));
    await t.throwsAsync(
      cluster.shoal(manager, 'secret', 'rotate', 'same', `${FILES}/google.json`),
      { message: /comes from the driver vault/ },
    );
  },
);

test.serial(
  "a stack can use a secret from a driver, and changing the secret's labels updates the service",
  async (t) => {
    const file = (path: string) => ({
      services: {
        db: {
          image: IMAGE,
          stop_grace_period: '0s',
          secrets: ['key'],
          deploy: { update_config: { monitor: '100ms' } },
        },
      },
      secrets: { key: { driver: 'vault', labels: { path } } },
    });
    await deploy('shop', file('a'));
    t.notRegex(await deploy('shop', file('a')), /Updating|Creating/);
    t.regex(await deploy('shop', file('b')), /Updating service shop_db/);
    const [found] = await printed('shop_db', 1, 'cat /run/secrets/key');
    t.is(found?.text, `hidden-shop_key-${found?.task.ID}`);
  },
);

test.serial('daemon logs contain no tokens or secret values', (t) => {
  for (const { name } of cluster.hosts)
    t.notRegex(readFileSync(`${FOLDER}/${name}/shoald.log`, 'utf8'), /hidden[-/]|aGlkZGVu/);
});
