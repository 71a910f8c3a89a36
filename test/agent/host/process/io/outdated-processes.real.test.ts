import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { statSync } from 'node:fs';
import test from 'ava';
import {
  outdatedProcesses,
  replacedAtMs,
} from '../../../../../agent/host/process/io/outdated-processes.ts';
import { writePid } from '../../../../../agent/host/process/io/supervisor.ts';
import { updatableLibrary } from '../../../../support/library.ts';

test("only Shoal's processes that started before a library update are outdated", async (t) => {
  const { directory, path, update } = updatableLibrary(t, '/bin/sh', 'libc.so.6');
  const paths = { managerPidFile: `${directory}/pid`, containerdSocket: `${directory}/c.sock` };
  const start = async (argv0: string, ...args: string[]) => {
    const env = { LD_LIBRARY_PATH: directory };
    const child = spawn('/bin/sh', ['-c', 'echo; read line', ...args], { argv0, env });
    t.teardown(() => child.kill());
    await once(child.stdout, 'data');
    return child.pid ?? 0;
  };
  const outdated = () =>
    outdatedProcesses(paths).filter(({ libraries }) => libraries.includes(path));
  const shim = '/usr/bin/containerd-shim-runc-v2';
  writePid(paths.managerPidFile, await start('node'));
  await start(shim, '-address', paths.containerdSocket);
  await start(shim, '-address', `${directory}/other.sock`);
  await start('wireguard-go', 'wg-shoal-mesh');
  await start('wireguard-go', 'wg0');
  t.deepEqual(outdated(), []);

  update();
  await start(shim, '-address', paths.containerdSocket);
  const kinds = outdated().map(({ kind }) => kind);
  t.deepEqual(kinds.sort(), ['manager', 'shim', 'wireguard-go']);
  t.is(replacedAtMs(outdated()), Math.floor(statSync(path).ctimeMs));
});
