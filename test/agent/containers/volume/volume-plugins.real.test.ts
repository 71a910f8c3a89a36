import { mkdir, mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { LocalVolumes } from '../../../../agent/containers/volume/io/local-volumes.ts';
import { kernelMounter } from '../../../../agent/containers/volume/io/mounter.ts';
import { VolumePlugins } from '../../../../agent/containers/volume/io/volume-plugins.ts';
import { systemClock } from '../../../../shared/io/system.ts';
import { PluginClient } from '../../../../shared/plugins/io/plugin-client.ts';
import { readPluginFile } from '../../../../shared/plugins/plugin-file.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { VolumePlugin } from '../../../support/volume-plugin.ts';

/** Creates a host with one plugin, `disks`. `open` simulates a daemon restart. */
async function host(t: ExecutionContext) {
  const folder = await mkdtemp(join(tmpdir(), 'shoal-plugins-'));
  const at = (name: string) => join(folder, name);
  await Promise.all(['sockets', 'files', 'disks'].map((name) => mkdir(at(name))));
  const plugin = new VolumePlugin(at('disks'));
  await plugin.listen(at('sockets/disks.sock'));
  const mounter = kernelMounter(at('tables'));
  const random = new SeededRandom(2);
  const open = () =>
    new LocalVolumes(at('volumes'), {
      mounter,
      clock: systemClock,
      random: new SeededRandom(1),
      plugins: new VolumePlugins(
        new PluginClient({ sockets: at('sockets'), files: [at('files')] }),
        at('mounted'),
        random,
      ),
    });
  t.teardown(async () => {
    await plugin.close();
    const names = await readdir(at('volumes')).catch(() => []);
    for (const name of names) await mounter.unmount(at(`volumes/${name}/_data`));
    await rm(folder, { recursive: true, force: true });
  });
  return { at, plugin, open, volumes: open() };
}

test('a plugin volume is created, mounted while in use, and removed', async (t) => {
  const { at, plugin, open, volumes } = await host(t);
  t.deepEqual(await volumes.drivers(), ['local', 'disks']);
  const made = await volumes.ensure('data', {
    driver: 'disks',
    options: { size: '1g', tier: 'b' },
  });
  t.is(made.driver, 'disks');
  t.deepEqual(plugin.options.get('data'), { size: '1g', tier: 'b' });
  await volumes.mount('data');
  await volumes.mount('data');
  await writeFile(join(made.mountpoint, 'file'), 'kept');
  t.is(await readFile(at('disks/data/file'), 'utf8'), 'kept');
  t.is(plugin.mounts.get('data')?.size, 1);
  // After the daemon is killed and restarted, it must still notify the plugin of the unmount.
  const next = open();
  t.deepEqual(await next.mounted(), ['data']);
  await next.unmount('data');
  t.deepEqual(await readdir(made.mountpoint), []);
  t.deepEqual([plugin.mounts.get('data')?.size, await next.mounted()], [0, []]);
  await next.remove('data', { force: false, users: [] });
  t.deepEqual([plugin.options.size, await next.list()], [0, []]);
});

test('the scope of a plugin is queried until it responds, and again after a restart', async (t) => {
  const { at, plugin } = await host(t);
  const client = new PluginClient({ sockets: at('sockets'), files: [] });
  let instance = 'first';
  const plugins = new VolumePlugins(
    {
      names: () => client.names(),
      call: (...call) => client.call(...call),
      instanceOf: async () => instance,
    },
    at('mounted'),
    new SeededRandom(1),
  );
  const isGlobal = async () => (await plugins.find('data'))?.isGlobal;
  plugin.options.set('data', {});
  t.false(await isGlobal());
  plugin.scope = 'global';
  t.true(await isGlobal());
  t.like(await plugins.list(), { volumes: [{ isGlobal: true }] });
  t.is(plugin.calls.filter((call) => call === 'Capabilities').length, 2);
  [instance, plugin.scope] = ['second', 'local'];
  t.false(await isGlobal());
});

test('a mount after a power loss has a new ID', async (t) => {
  const { at, plugin, open, volumes } = await host(t);
  const { mountpoint } = await volumes.ensure('data', { driver: 'disks' });
  await volumes.mount('data');
  await kernelMounter(at('tables')).unmount(mountpoint);
  // A bind mount that was removed externally is restored without a call.
  await volumes.mount('data');
  t.is(plugin.mounts.get('data')?.size, 1);
  await kernelMounter(at('tables')).unmount(mountpoint);
  await rm(at('mounted'), { recursive: true });
  await open().mount('data');
  t.is(plugin.mounts.get('data')?.size, 2);
});

test('Unmount is repeated only if the plugin did not respond', async (t) => {
  const { at, plugin, volumes } = await host(t);
  const unmounts = () => plugin.calls.filter((call) => call === 'Unmount data').length;
  await volumes.ensure('data', { driver: 'disks' });
  await volumes.mount('data');
  await plugin.close();
  await t.throwsAsync(volumes.unmount('data'));
  await plugin.listen(at('sockets/disks.sock'));
  plugin.mounts.clear();
  await t.throwsAsync(volumes.unmount('data'), { message: /has not mounted data/ });
  await volumes.unmount('data');
  t.deepEqual([unmounts(), await volumes.mounted()], [1, []]);
  // A Mount that never reached the plugin is not undone.
  await plugin.close();
  await writeFile(at('files/disks.spec'), `unix://${at('sockets/disks.sock')}`);
  await t.throwsAsync(volumes.mount('data'), { code: 'unavailable' });
  await plugin.listen(at('sockets/disks.sock'));
  await volumes.unmount('data');
  t.is(unmounts(), 1);
});

test('plugin volumes that were created externally are found by name', async (t) => {
  const { plugin, volumes } = await host(t);
  await volumes.ensure('own');
  await volumes.ensure('other', { driver: 'disks' });
  plugin.options.set('theirs', {});
  const names = (await volumes.list()).map(({ name, driver }) => `${driver} ${name}`);
  t.deepEqual(names.sort(), ['disks other', 'disks theirs', 'local own']);
  t.is((await volumes.get('theirs')).createdAtMs, Date.UTC(2026, 0, 2, 3, 4, 5));
  t.is((await volumes.ensure('theirs')).driver, 'disks');
  await t.throwsAsync(volumes.ensure('own', { driver: 'disks' }), {
    code: 'already-exists',
    message: "create own: driver 'local' already has volume 'own': volume name must be unique",
  });
});

test('a volume that its plugin has lost is created again, if the request names the plugin', async (t) => {
  const { plugin, open, volumes } = await host(t);
  await volumes.ensure('data', { driver: 'disks', options: { size: '1g' }, labels: { a: 'b' } });
  await volumes.ensure('data', { driver: 'disks' });
  t.is(plugin.calls.filter((call) => call === 'Create data').length, 1);
  plugin.options.clear();
  for (const driver of ['', 'local']) {
    await t.throwsAsync(volumes.ensure('data', { driver }), {
      message:
        /missing in its plugin \(.*no volume data\): run "docker volume create --driver disks/,
    });
  }
  t.like(await volumes.ensure('data', { driver: 'disks' }), { labels: { a: 'b' } });
  t.deepEqual(plugin.options.get('data'), { size: '1g' });
  plugin.options.clear();
  await volumes.ensure('data', { driver: 'disks', options: { size: '2g' } });
  t.deepEqual(
    [plugin.options.get('data'), (await open().get('data')).options],
    [{ size: '2g' }, { size: '2g' }],
  );
  await t.notThrowsAsync(volumes.mount('data'));
  await volumes.unmount('data');
  // A plugin that does not respond can still have the volume.
  await plugin.close();
  t.is((await volumes.ensure('data')).driver, 'disks');
});

test('the error for a failing, stopped or missing plugin names it, and no volume is left', async (t) => {
  const { at, plugin, volumes } = await host(t);
  const make = (driver: string, options = {}) => volumes.ensure('data', { driver, options });
  await t.throwsAsync(make('disks', { size: 'huge' }), {
    code: 'failed-precondition',
    message: 'VolumeDriver.Create: plugin "disks": no room for that',
  });
  await t.throwsAsync(make('tapes'), {
    code: 'not-found',
    message: 'create data: error looking up volume plugin tapes: plugin "tapes" not found',
  });
  await writeFile(at('files/tapes.spec'), `unix://${at('nobody.sock')}\n`);
  await t.throwsAsync(make('tapes'), {
    code: 'unavailable',
    message: /^create data: .*plugin "tapes" did not respond to Plugin.Activate: connect ENOENT/,
  });
  t.deepEqual(await volumes.list(), []);
  t.regex(volumes.warnings.join(), /^list tapes: plugin "tapes" did not respond/);

  await make('disks');
  const problems = async () => (await volumes.list()).map(({ driverProblem }) => driverProblem);
  t.deepEqual(await problems(), [undefined]);
  await plugin.close();
  t.deepEqual(await problems(), ['plugin "disks" is not available']);
  await t.throwsAsync(volumes.mount('data'), {
    message: /plugin "disks" (did not respond|not found)/,
  });
  await t.throwsAsync(volumes.remove('data', { force: false, users: [] }), { message: /"disks"/ });
  await volumes.remove('data', { force: true, users: [] });
  t.deepEqual(await volumes.list(), []);
});

test('a call to a hanging volume plugin times out', async (t) => {
  const { at, plugin } = await host(t);
  plugin.isHanging = true;
  const client = new PluginClient({ sockets: at('sockets'), files: [] });
  await t.throwsAsync(client.call('disks', 'VolumeDriver.List', {}, 50), {
    code: 'unavailable',
    message: 'plugin "disks" did not respond to VolumeDriver.List: no response within 0.05 s',
  });
});

const TLS = { insecureSkipVerify: false, caFile: '', certFile: '', keyFile: '' };
for (const [path, text, expected] of [
  ['a.spec', ' unix:///run/a.sock\n', { kind: 'unix', path: '/run/a.sock' }],
  [
    'a.spec',
    'tcp://127.0.0.1:8080',
    { kind: 'tcp', host: '127.0.0.1', port: 8080, tls: undefined },
  ],
  ['a.spec', 'https://[::1]', { kind: 'tcp', host: '::1', port: 443, tls: TLS }],
  [
    'a.json',
    '{"Name":"a","Addr":"https://a.example:9","TLSConfig":{"CAFile":"/ca.pem"}}',
    { kind: 'tcp', host: 'a.example', port: 9, tls: { ...TLS, caFile: '/ca.pem' } },
  ],
  ['a.json', '[]', /a\.json: the content is not a JSON object$/],
  ['a.json', '{"Addr":7}', /"" is not a valid address/],
  ['a.spec', 'unix://host/x', /"unix:\/\/host\/x" is not a valid address: use unix:\/\/\/PATH/],
  ['a.spec', 'file:///etc/passwd', /is not a valid address/],
] as const) {
  test(`readPluginFile() handles ${path} with the content ${text.trim()}`, (t) => {
    if (expected instanceof RegExp) {
      t.throws(() => readPluginFile(path, text), {
        code: 'failed-precondition',
        message: expected,
      });
    } else t.deepEqual(readPluginFile(path, text) as unknown, expected);
  });
}
