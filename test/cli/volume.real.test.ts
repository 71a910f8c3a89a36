// Exports volumes to files and restores them, using a real socket and the real file tool.
import { mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test from 'ava';
import { Engine } from '../../cli/engine/io/engine.ts';
import { backupVolume, restoreVolume } from '../../cli/volume/io/volume-file.ts';
import { containerConfig } from '../support/container-config.ts';
import { EngineHost } from '../support/engine-host.ts';
import { httpJson } from '../support/engine-http.ts';

const quiet = () => undefined;

test('a volume is saved to a file and restored while its containers are paused', async (t) => {
  const host = await EngineHost.start();
  const folder = await mkdtemp(join(tmpdir(), 'shoal-volume-files-'));
  t.teardown(async () => {
    await host.close();
    await rm(folder, { recursive: true });
  });
  const made = await httpJson(host.socketPath, 'POST', '/volumes/create', { Name: 'data' });
  const { Mountpoint } = made.json as { Mountpoint: string };
  await writeFile(join(Mountpoint, 'rows'), 'one\n'.repeat(100_000));
  const mount = {
    type: 'volume',
    name: 'data',
    source: Mountpoint,
    target: '/data',
    driver: 'local',
    readOnly: false,
  } as const;
  const config = containerConfig('sleep', { mounts: [mount] });
  host.runtime.add(config, { status: 'running' });
  const states: string[] = [];
  const { pause, unpause } = host.runtime;
  host.runtime.pause = async (id) => {
    states.push('paused');
    await pause.call(host.runtime, id);
  };
  host.runtime.unpause = async (id) => {
    states.push('runs');
    await unpause.call(host.runtime, id);
  };

  const engine = new Engine(`unix://${host.socketPath}`);
  const seen: number[] = [];
  const packed = join(folder, 'data.tar.gz');
  await backupVolume(engine, 'data', packed, true, (bytes) => seen.push(bytes));
  t.deepEqual(states, ['paused', 'runs']);
  t.true((seen.at(-1) ?? 0) > 400_000);
  t.true((await readFile(packed)).length < 100_000, 'it is compressed');
  await backupVolume(engine, 'data', join(folder, 'data.tar'), false, quiet);
  t.is(states.length, 2);
  await t.throwsAsync(backupVolume(engine, 'data', packed, false, quiet), { message: /exists/ });
  await t.throwsAsync(backupVolume(engine, 'none', join(folder, 'none'), true, quiet), {
    message: /no such volume/,
  });
  t.deepEqual((await readdir(folder)).sort(), ['data.tar', 'data.tar.gz']);

  await t.throwsAsync(restoreVolume(engine, 'data', packed, quiet), { message: /in use by/ });
  for (const [name, file] of [
    ['copy', packed],
    ['plain', join(folder, 'data.tar')],
  ] as const) {
    await restoreVolume(engine, name, file, quiet);
    const { json } = await httpJson(host.socketPath, 'GET', `/volumes/${name}`);
    const rows = await readFile(
      join((json as typeof made & { Mountpoint: string }).Mountpoint, 'rows'),
    );
    t.is(rows.length, 400_000);
  }
});
