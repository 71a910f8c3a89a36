// Tests managed plugins on one host, with the plugin in ../support/managed-plugin.c and a local registry.
import { spawnSync } from 'node:child_process';
import {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { dirname } from 'node:path';
import { fileURLToPath } from 'node:url';
import test from 'ava';
import { clientEnvironment } from '../support/docker-clients.ts';
import { buildPlugin, pluginConfig } from '../support/managed-plugin.ts';
import { type Host, IMAGE, TestCluster, until } from './support/cluster.ts';
import { startDocker } from './support/docker-daemon.ts';

const ROOT = fileURLToPath(new URL('../..', import.meta.url));
const cluster = new TestCluster('e2e-plg');
const REGISTRY = '127.0.0.1:5000';
const REMOTE = `${REGISTRY}/test/plugin`;
let host: Host;
let source: string;
let store: string;

const ok = (command: string, ...args: string[]) => cluster.ok(host, command, ...args);
const refusal = async (command: string) => {
  const { code, stderr } = await cluster.docker(host, command);
  return code === 0 ? 'no error' : stderr;
};
const stored = (name: string) =>
  existsSync(`${store}/${name}`) ? readFileSync(`${store}/${name}`, 'latin1') : '';
const logged = (text: string) =>
  until(`${text} in the log`, async () => stored('log').includes(text));
const print = (text: string) => ok('exec app sh -c', `echo ${text} > /proc/1/fd/1`);
const crash = async () => {
  writeFileSync(`${store}/crash`, '');
  await until('the plugin to exit', async () => !existsSync(`${store}/crash`));
};
const configure = (change: object) =>
  writeFileSync(`${source}/config.json`, JSON.stringify({ ...pluginConfig(store), ...change }));

test.before(async () => {
  await cluster.down();
  await cluster.up(1, 1);
  host = cluster.host(1);
  const directory = dirname(host.socket);
  [source, store] = [`${directory}/source`, `${directory}/store`];
  mkdirSync(store);
  buildPlugin(source, pluginConfig(store));
  const settings = {
    version: '0.1',
    storage: { filesystem: { rootdirectory: `${directory}/registry` } },
    http: { addr: REGISTRY },
  };
  writeFileSync(`${directory}/registry.yml`, JSON.stringify(settings));
  const serve = `exec docker-registry serve ${directory}/registry.yml >/dev/null 2>&1 </dev/null`;
  await cluster.exec(host, 'setsid', '-f', 'sh', '-c', serve);
  await until('the registry', () => cluster.fetchFrom(host, `http://${REGISTRY}/v2/`));
});
test.after.always(() => cluster.down());

test.serial('a plugin is pushed and installed only with its privileges', async (t) => {
  await ok(`plugin create ${REMOTE} ${source}`);
  t.regex(await refusal(`plugin create ${REMOTE}:latest ${source}`), /already exists/);
  await ok(`plugin push ${REMOTE}`);
  await ok(`plugin rm ${REMOTE}`);
  const denied = await cluster.api(host, 'POST', `/plugins/pull?remote=${REMOTE}`, []);
  t.like(denied, { status: 400, body: { message: 'incorrect privileges' } });
  const prompt = `echo n | docker -H unix://${host.socket} plugin install ${REMOTE}`;
  const { stdout } = spawnSync('sh', ['-c', prompt], {
    env: clientEnvironment('current', dirname(host.socket)),
    encoding: 'utf8',
  });
  t.regex(stdout, /network: \[host\]\n.*mount: .*\n.*capabilities: \[CAP_SYS_ADMIN\]/);
  t.is(await ok('plugin ls -q'), '');
  await ok(`plugin install --grant-all-permissions --alias disk ${REMOTE} args=-v`);
  t.is(await ok('plugin ls --format {{.Name}},{{.Enabled}}'), 'disk:latest,true');
  t.is(await ok('plugin inspect -f {{.Settings.Args}} disk:latest'), '[-v]');
  t.is(await ok('ps -aq'), '');
  t.regex(await ok('info -f {{.Plugins}}'), /local disk:latest.*syslog disk:latest/);
});

test.serial('a container uses the volumes and the log driver of a plugin', async (t) => {
  await ok('volume create -d disk data');
  await ok('volume create -d disk:latest data');
  const flags = '--restart always --stop-timeout 0 -v data:/v --log-driver disk --log-opt a=b';
  await ok(`run -d --name app ${flags} ${IMAGE} sh -c`, 'echo 1 > /v/f; echo first; sleep 999');
  await logged('first');
  t.is(stored('volumes/data/f'), '1\n');
  t.regex(stored('calls'), /StartLogging .*"Config":\{"a":"b"\}.*"ContainerName":"\/app"/);
  t.is(await ok('logs app'), 'first');
  for (const verb of ['disable', 'rm']) t.regex(await refusal(`plugin ${verb} disk`), /is in use/);
  t.regex(await refusal('plugin set disk MODE=x'), /disable plugin before setting/);
  t.regex(await refusal(`create --log-driver nope ${IMAGE}`), /plugin "nope" not found/);
});

test.serial(
  'a plugin that crashes is restarted and receives the lines that it missed',
  async (t) => {
    writeFileSync(`${store}/hang`, '');
    await print('unread');
    await crash();
    rmSync(`${store}/hang`);
    await print('later');
    await logged('later');
    t.deepEqual(stored('log').match(/first|unread|later/g), ['first', 'unread', 'later']);
  },
);

test.serial('a service runs on a node that has its plugins', async (t) => {
  const flags = '-d --no-resolve-image --stop-grace-period 0s';
  const mount = '--mount src=data,dst=/v,volume-driver=disk';
  const script = 'echo task-$(cat /v/f); sleep 999';
  await cluster.create(host, 'db', `${flags} ${mount} --log-driver disk`, 'sh', '-c', script);
  await cluster.create(host, 'waits', `${flags} --log-driver example/missing:1`);
  await logged('task-1');
  const stateOf = (service: string) =>
    ok(`service ps --no-trunc ${service} --format`, '{{.Node}}|{{.CurrentState}}|{{.Error}}');
  await until('the reason', async () => (await stateOf('waits')).includes('missing plugin'));
  t.regex(
    await stateOf('waits'),
    /^\|Pending .*\|"no suitable node \(missing plugin on 1 node\)"$/,
  );
  await cluster.running(host, 'db', 1);
  const task = await ok('ps -q -f name=db');
  const drivers = '{{.HostConfig.LogConfig.Type}} {{range .Mounts}}{{.Name}} {{.Driver}}{{end}}';
  t.regex(await ok(`inspect ${task} -f`, drivers), /^disk(:latest)? data disk(:latest)?$/);
  t.is(await ok('service logs --raw db'), 'task-1');
  await ok('service rm db waits');
  await until('the task to be removed', async () => (await ok('ps -aq -f name=db')) === '');
  t.is(stored('volumes/data/f'), '1\n');
});

test.serial('a plugin survives a restart of shoald, and starts after a reboot', async (t) => {
  await cluster.local('kill', '--host', host.name, '--only', 'agent');
  await cluster.local('start', '--host', host.name);
  await print('restarted');
  await logged('restarted');
  rmSync(`${store}/volumes/data/f`);
  await cluster.local('kill', '--host', host.name);
  await cluster.local('start', '--host', host.name);
  await until('the container to write again', async () => stored('volumes/data/f') === '1\n');
  t.is(await ok('plugin inspect -f {{.Enabled}} disk'), 'true');
});

test.serial('a plugin that hangs blocks neither listings nor stopping a container', async (t) => {
  writeFileSync(`${store}/hang`, '');
  await ok('exec app sh -c', 'seq 100000 > /proc/1/fd/1');
  const [volumes] = await Promise.all([
    ok('volume ls -q'),
    ok('stop app').then(() => ok('rm app')),
  ]);
  t.is(volumes, 'data');
  await ok('plugin disable -f disk');
  rmSync(`${store}/hang`);
  t.regex(await refusal('volume create -d disk other'), /disk:latest found but disabled/);
});

test.serial('a plugin that fails to start stays disabled, with the reason', async (t) => {
  await ok('plugin set disk MODE=exit');
  t.regex(await refusal('plugin enable disk'), /exited with code 3.*the mode is exit/);
  await ok('plugin set disk MODE=deaf');
  t.regex(await refusal('plugin enable --timeout 1 disk'), /did not open its socket test.sock/);
  t.is(await ok('plugin inspect -f {{.Enabled}} disk'), 'false');
  await ok('plugin set disk MODE=serve');
});

test.serial('plugins move between Shoal and dockerd, and an upgrade keeps settings', async (t) => {
  const directory = dirname(host.socket);
  const serve = `exec docker-registry serve ${directory}/registry.yml >/dev/null 2>&1 </dev/null`;
  await cluster.exec(host, 'setsid', '-f', 'sh', '-c', serve); // The reboot stopped the registry.
  const docker = await startDocker(cluster, host);
  await until('the registry', () => cluster.fetchFrom(host, `http://${REGISTRY}/v2/`));
  await cluster.ok(docker, `plugin install --grant-all-permissions ${REMOTE}`);
  t.is(await cluster.ok(docker, 'volume ls -q'), 'data');
  configure({ description: 'second' });
  await cluster.ok(docker, `plugin create ${REMOTE}:2 ${source}`);
  await cluster.ok(docker, `plugin push ${REMOTE}:2`);
  await ok(`plugin upgrade --grant-all-permissions --skip-remote-check disk ${REMOTE}:2`);
  await ok('plugin enable disk');
  t.is(await ok('plugin inspect -f {{.Config.Description}}{{.Settings.Args}} disk'), 'second[-v]');
  t.is(await ok(`run --rm -v data:/v ${IMAGE} cat /v/f`), '1');
});

test.serial('a forced removal keeps the files of mounted volumes', async (t) => {
  await ok(`run -d --name app --stop-timeout 0 -v data:/v ${IMAGE} sleep 999`);
  await ok('plugin rm -f disk');
  t.is(stored('volumes/data/f'), '1\n');
  await ok('rm -f app');
  await ok('volume rm -f data');
  const now = (Date.now() / 1000).toFixed(3);
  const events = await ok(`events --since 1 --until ${now} -f type=plugin --format {{.Action}}`);
  t.deepEqual(events.split('\n'), ['disable', 'pull', 'enable', 'remove']);
});

test.serial('bad archives, configs and types are refused and leave nothing behind', async (t) => {
  configure({ interface: { socket: 'test.sock', types: ['docker.networkdriver/1.0'] } });
  await ok(`plugin create net ${source}`);
  t.regex(await refusal('plugin enable net'), /docker.networkdriver\/1.0, which is not supported/);
  await ok('plugin rm net');
  configure({ interface: { socket: '../x.sock', types: ['docker.logdriver/1.0'] } });
  t.regex(await refusal(`plugin create bad ${source}`), /interface.socket must be a file name/);
  configure({});
  rmSync(`${source}/rootfs`, { recursive: true });
  t.regex(await refusal(`plugin create bad ${source}`), /rootfs not found/);
  t.is((await cluster.api(host, 'POST', '/plugins/create?name=bad', 'x'.repeat(999))).status, 400);
  await ok(`tag ${IMAGE} ${REGISTRY}/image`);
  await ok(`push ${REGISTRY}/image`);
  t.regex(await refusal(`plugin install ${REGISTRY}/image`), /did not find plugin config/);
  t.deepEqual(readdirSync(`${await ok('info -f {{.DockerRootDir}}')}/plugins`), []);
});

test.serial('a CSI plugin serves cluster volumes, with and without its tag', async (t) => {
  const directory = `${dirname(host.socket)}/csi`;
  mkdirSync(`${directory}/rootfs`, { recursive: true });
  // The driver runs with this machine's Node and mount commands.
  symlinkSync('usr/bin', `${directory}/rootfs/bin`);
  const bind = (source: string, destination: string, mode: string) => ({
    source,
    destination,
    type: 'bind',
    options: ['rbind', mode],
  });
  const programs = ['/usr', '/lib', '/lib64', process.execPath, ROOT].filter(existsSync);
  const config = {
    description: 'A CSI plugin for tests',
    entrypoint: [process.execPath, `${ROOT}test/e2e/support/csi-driver.ts`, '/store', 'h1'],
    interface: { socket: 'csi.sock', types: ['docker.csicontroller/1.0', 'docker.csinode/1.0'] },
    linux: { capabilities: ['CAP_SYS_ADMIN'] },
    propagatedMount: '/data',
    env: [{ name: 'CSI_ENDPOINT', value: 'unix:///run/docker/plugins/csi.sock' }],
    mounts: [bind(store, '/store', 'rw'), ...programs.map((path) => bind(path, path, 'ro'))],
  };
  writeFileSync(`${directory}/config.json`, JSON.stringify(config));
  await ok(`plugin create strict ${directory}`);
  await ok('plugin enable strict');
  const isListed = async () => (await ok('node inspect self')).includes('"strict:latest"');
  await until('the node to list the driver', isListed);
  const ids: string[] = [];
  for (const [name, driver] of Object.entries({ short: 'strict', full: 'strict:latest' })) {
    await ok(`volume create -d ${driver} --type mount ${name}`);
    ids.push(await ok(`volume inspect -f {{.ClusterVolume.ID}} ${name}`));
  }
  const mounts = '--mount type=cluster,src=short,dst=/a --mount type=cluster,src=full,dst=/b';
  const flags = `-d --no-resolve-image --stop-grace-period 0s ${mounts}`;
  await cluster.create(host, 'writer', flags, 'sh', '-c', 'echo 1 | tee /a/f /b/f; sleep 999');
  await until('the task to write', async () =>
    ids.every((id) => stored(`volumes/${id}/data/f`) === '1\n'),
  );
  t.regex(await refusal('plugin disable strict'), /is in use/);
  await ok('service rm writer');
  await until('the volumes to be detached', async () =>
    ids.every((id) => stored(`volumes/${id}/attached`) === ''),
  );
  await ok('plugin disable strict');
  await until('the node to drop the driver', async () => !(await isListed()));
  t.is(stored('violations'), '');
});
