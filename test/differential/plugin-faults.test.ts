// Compares the life cycle of volume plugins under faults. rclone is a real FUSE plugin, and the plugin in
// ../support/managed-plugin.c fails or hangs on request.
import { existsSync, mkdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { IMAGE, until } from '../e2e/support/cluster.ts';
import { buildPlugin, pluginConfig } from '../support/managed-plugin.ts';
import { TEST_CACHE, testProgram } from '../support/programs.ts';
import type { Engine } from './support/engine.ts';
import { differentialSuite } from './support/suite.ts';

const RUN = 'run --network none --stop-timeout 0';
const bind = (source: string, destination: string, ...options: string[]) => ({
  source,
  destination,
  type: 'bind',
  options: ['rbind', ...options],
});
const FUSE = { capabilities: ['CAP_SYS_ADMIN'], devices: [{ path: '/dev/fuse' }] };

const compare = differentialSuite({
  name: 'plf',
  section: 'Volume plugins under faults',
  settings: { 'live-restore': true },
  async prepare(engine) {
    const { directory } = engine.running;
    for (const name of ['store', 'remote', 'cache', 'rclone/rootfs/sbin']) {
      mkdirSync(`${directory}/${name}`, { recursive: true });
    }
    // The plugin runs the rclone of the cache, and has no network.
    for (const name of ['rclone', 'fusermount', 'fusermount3'])
      symlinkSync(testProgram(name), `${directory}/rclone/rootfs/sbin/${name}`);
    symlinkSync('usr/bin', `${directory}/rclone/rootfs/bin`);
    const config = {
      entrypoint: [
        'rclone',
        'serve',
        'docker',
        '--base-dir=/mnt',
        '--cache-dir=/cache',
        '--config=',
      ],
      interface: { socket: 'rclone.sock', types: ['docker.volumedriver/1.0'] },
      linux: FUSE,
      propagatedMount: '/mnt',
      mounts: [
        ...['/usr', '/lib', '/lib64', TEST_CACHE]
          .filter(existsSync)
          .map((path) => bind(path, path, 'ro')),
        bind(`${directory}/cache`, '/cache'),
        bind(`${directory}/remote`, '/remote', 'noatime'),
      ],
    };
    writeFileSync(`${directory}/rclone/config.json`, JSON.stringify(config));
    buildPlugin(`${directory}/disk`, pluginConfig(`${directory}/store`));
    writeFileSync(`${directory}/store/global`, '');
    await install(engine, 'rclone');
    await install(engine, 'disk');
  },
});

async function install(engine: Engine, name: string, ...settings: string[]): Promise<void> {
  await engine.ok(`plugin create ${name} ${engine.running.directory}/${name}`);
  if (settings.length > 0) await engine.ok(['plugin', 'set', name, ...settings]);
  await engine.ok(`plugin enable ${name}`);
}

/** Records whether a command succeeds, and its output if it does. */
async function outcome(engine: Engine, kind: string, command: string): Promise<void> {
  const { code, stdout } = await engine.docker(command);
  engine.record(kind, code === 0 ? stdout.trim() : 'fails', { label: command });
}

const read = (volume: string) => `${RUN} --rm -v ${volume}:/v ${IMAGE} cat /v/file`;

/** Creates an rclone volume with one file, and a container of the same name that keeps it mounted. */
async function mountRemote(engine: Engine, name: string, flags = ''): Promise<void> {
  mkdirSync(`${engine.running.directory}/remote/${name}`);
  await engine.ok(`volume create -d rclone -o remote=/remote/${name} ${name}`);
  await engine.ok(`${RUN} -d ${flags} --name ${name} -v ${name}:/v ${IMAGE} sleep 1d`);
  await engine.ok(['exec', name, 'sh', '-c', 'echo kept > /v/file']);
}

/** Removes the container and the volume, which rclone allows only after an Unmount for each Mount. */
async function removeRemote(engine: Engine, name: string): Promise<void> {
  await engine.ok(`rm -f ${name}`);
  await until('the removal', async () => (await engine.docker(`volume rm ${name}`)).code === 0);
  engine.record(
    'volume-plugin',
    readFileSync(`${engine.running.directory}/remote/${name}/file`, 'utf8'),
  );
}

/** Returns the ID of the rclone process in the host's own PID namespace. */
async function rclonePid(engine: Engine): Promise<string> {
  return (await engine.onHost('pgrep -xo rclone')).stdout.trim();
}

/** Debian's rclone 1.60 never opens its socket if its state lists a mount. A clean exit would clear the list too. */
function forgetMounts({ running }: Engine): void {
  const path = `${running.directory}/cache/docker-plugin.state`;
  writeFileSync(path, readFileSync(path, 'utf8').replace(/"mounts":\[.*?\]/g, '"mounts":[]'));
}

/** Returns the requests of one method that the plugin `disk` has received. */
function calls({ running }: Engine, method: string): string[] {
  const lines = readFileSync(`${running.directory}/store/calls`, 'utf8').split('\n');
  return lines.filter((line) => line.startsWith(`${method} `));
}

const responds = (engine: Engine) =>
  until('the engine', async () => (await engine.docker('ps')).code === 0);

compare('containers share an rclone volume, which a prune keeps', async (engine) => {
  await mountRemote(engine, 'shared');
  await outcome(engine, 'volume-plugin', read('shared'));
  await outcome(engine, 'volume-plugin', 'volume inspect -f {{.Scope}} shared');
  const { stdout } = await engine.onHost(`cat /proc/${await rclonePid(engine)}/mountinfo`);
  engine.record('volume-plugin', / \/remote \S*noatime/.test(stdout), { label: 'noatime' });
  await engine.ok('rm -f shared');
  await engine.ok('volume prune -af');
  await outcome(engine, 'volume-plugin', 'volume ls -q');
  await removeRemote(engine, 'shared');
});

compare('a mount survives a crash of the daemon', async (engine) => {
  const { cluster, host, name } = engine.running;
  await mountRemote(engine, 'daemon');
  if (name === 'dockerd')
    await engine.onHost('kill -9 $(cat /run/dockerd.pid); rm /run/dockerd.pid');
  else await cluster.local('kill', '--host', host.name, '--only', 'agent');
  await responds(engine);
  await outcome(engine, 'volume-plugin', 'exec daemon cat /v/file');
  await outcome(engine, 'volume-plugin', read('daemon'));
  await removeRemote(engine, 'daemon');
});

compare('a volume works again after a forced disable', async (engine) => {
  await mountRemote(engine, 'forced');
  await engine.ok('plugin disable -f rclone');
  await outcome(engine, 'volume-plugin', read('forced'));
  await engine.ok('plugin enable rclone');
  await outcome(engine, 'volume-plugin', read('forced'));
  await engine.ok('restart forced');
  await outcome(engine, 'volume-plugin', 'exec forced cat /v/file');
  await removeRemote(engine, 'forced');
});

compare('containers get their volumes again after a power loss', async (engine) => {
  const { cluster, host } = engine.running;
  await mountRemote(engine, 'power', '--restart always');
  forgetMounts(engine);
  await engine.ok('volume create -d disk saved');
  await engine.ok(`${RUN} -d --restart always --name saved -v saved:/v ${IMAGE} sleep 1d`);
  await cluster.local('kill', '--host', host.name);
  await cluster.local('start', '--host', host.name);
  for (const name of ['power', 'saved']) {
    await until(name, async () => (await engine.docker(`exec ${name} true`)).code === 0);
  }
  await outcome(engine, 'volume-plugin', 'exec power cat /v/file');
  const mounts = calls(engine, 'Mount');
  engine.record('volume-plugin-unique-ids', new Set(mounts).size === mounts.length);
  await removeRemote(engine, 'power');
  await engine.ok('rm -f saved');
  await until('the removal', async () => (await engine.docker('volume rm saved')).code === 0);
});

compare('the dead mount of a crashed FUSE plugin is detached', async (engine) => {
  await mountRemote(engine, 'crash');
  forgetMounts(engine);
  const pid = await rclonePid(engine);
  await engine.onHost(`kill -9 ${pid}`);
  await until('a new process', async () => ![pid, ''].includes(await rclonePid(engine)));
  await outcome(engine, 'volume-plugin', 'exec crash cat /v/file');
  if (engine.running.name === 'dockerd')
    await outcome(engine, 'volume-plugin-crash', read('crash'));
  else
    engine.record('volume-plugin-crash', await engine.ok(read('crash')), { label: read('crash') });
  await engine.ok('plugin disable -f rclone');
  const { stdout } = await engine.onHost('cat /proc/self/mounts');
  engine.record('volume-plugin', stdout.includes('/propagated-mount/crash '), { label: 'left' });
  await engine.ok('plugin enable rclone');
  await engine.ok('volume create -d rclone -o remote=/remote/crash again');
  await outcome(engine, 'volume-plugin', read('again'));
  await engine.ok('rm -f crash');
});

compare('failing and slow calls affect only their own volume', async (engine) => {
  const store = `${engine.running.directory}/store`;
  const count = (method: string) => calls(engine, method).length;
  const during = async (fault: string, work: () => Promise<unknown>) => {
    writeFileSync(`${store}/${fault}`, '');
    await work().finally(() => rmSync(`${store}/${fault}`));
  };
  const isBalanced = () => until('the Unmount', async () => count('Unmount') === count('Mount'));
  writeFileSync(`${store}/calls`, '');
  await engine.ok('volume create -d disk data');
  await outcome(engine, 'volume-plugin', 'volume inspect -f {{.Scope}} data');
  writeFileSync(`${store}/volumes/data/file`, 'kept');

  await during('fail-Mount', () => outcome(engine, 'volume-plugin', read('data')));
  engine.record('volume-plugin', count('Unmount'), { label: 'Unmount after a failed Mount' });

  writeFileSync(`${store}/calls`, '');
  let slow: Promise<void> | undefined;
  await during('hang-Mount', async () => {
    slow = outcome(engine, 'volume-plugin', read('data'));
    await until('the Mount', async () => count('Mount') > 0);
    await outcome(engine, 'volume-plugin', `${RUN} --rm -v plain:/v ${IMAGE} echo other`);
  });
  await slow;
  await isBalanced();

  await engine.ok(`${RUN} -d --name app -v data:/v ${IMAGE} sleep 1d`);
  await during('hang-Unmount', async () => {
    slow = outcome(engine, 'volume-plugin', 'stop app');
    await isBalanced();
    await outcome(engine, 'volume-plugin', `${RUN} --rm -v plain:/v ${IMAGE} echo other`);
  });
  await slow;

  await engine.ok('start app');
  await during('fail-Unmount', async () => {
    await outcome(engine, 'volume-plugin', 'rm -f app');
    await isBalanced();
    await engine.ok(`${RUN} --rm ${IMAGE} true`);
  });
  await outcome(engine, 'volume-plugin', read('data'));
  await until('the last Unmount', async () => count('Unmount') >= count('Mount'));
  engine.record('volume-plugin', count('Unmount') - count('Mount'), { label: 'repeated Unmount' });
});

compare(
  'a plugin with the mounts of vieux/sshfs works with its default settings',
  async (engine) => {
    const { directory, name } = engine.running;
    const settable = ['source'];
    buildPlugin(`${directory}/sshfs`, {
      ...pluginConfig(''),
      env: [
        { name: 'MODE', value: 'serve' },
        { name: 'MOUNTS', value: '/mnt/volumes' },
      ],
      linux: FUSE,
      propagatedMount: '/mnt/volumes',
      mounts: [
        { name: 'state', settable, ...bind('/var/lib/docker/plugins/', '/mnt/state') },
        { name: 'sshkey', settable, ...bind('', '/root/.ssh') },
      ],
    });
    symlinkSync('mnt/state', `${directory}/sshfs/rootfs/store`);
    // Hide this machine's Docker directory from the host. The data directory of this dockerd is elsewhere.
    await engine.onHost('[ ! -d /var/lib/docker ] || mount -t tmpfs tmpfs /var/lib/docker');
    const settings = name === 'dockerd' ? [`state.source=${directory}/state/plugins`] : [];
    await install(engine, 'sshfs', ...settings);
    await engine.ok('volume create -d sshfs remote');
    await engine.ok(`${RUN} --rm -v remote:/v ${IMAGE} cp /etc/passwd /v/file`);
    await engine.ok('plugin rm -f sshfs');
    await install(engine, 'sshfs', ...settings);
    engine.record('volume-plugin', await engine.ok(read('remote')));
  },
);
