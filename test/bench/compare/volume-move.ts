import { execFile } from 'node:child_process';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { BOUNDS, type Host, type Output } from '../../e2e/support/cluster.ts';
import { cpuMsOf, timed } from './bash-time.ts';
import type { Scenario } from './scenario.ts';
import { poll, type Session } from './session.ts';

const NAME = 'bench-move';
const TOTAL_MIB = 256;
/** Writes four tables of 60 MiB and 1,024 files of 16 KiB. */
const FILL = `cd "$1"
for n in 1 2 3 4; do head -c 60M /dev/urandom >table$n; done
mkdir small && head -c 16M /dev/urandom | split -b 16K -a 3 - small/
sync table?`;
const TAR = 'mkdir "$1.tar"; tar -c -C "$1" . | tar -x -C "$1.tar"';

/** Compares the CPU time of all hosts during a volume move, including the task's restart, with that of `tar | tar`. Then backs up the volume. */
export const volumeMove: Scenario = {
  rounds: 2,
  only: 'shoal',
  async setUp(session) {
    const spec = session.serviceSpec(NAME, 1);
    const Mounts = [{ Type: 'volume', Source: NAME, Target: '/data' }];
    Object.assign(spec.TaskTemplate.ContainerSpec, { Mounts });
    await session.call('POST', '/services/create', spec);
    const { host, path } = await locate(session);
    await runOn(session, host, 'bash', '-ec', FILL, 'bash', path);
  },
  async round(session, record) {
    const { cluster } = session;
    const { host, path } = await locate(session);
    const tarMs = cpuMsOf((await runOn(session, host, ...timed(TAR, path))).stderr);
    await runOn(session, host, 'rm', '-r', `${path}.tar`);
    const to = cluster.host(host === cluster.host(2) ? 3 : 2);
    const move = ['volume', 'move', NAME, '--to', to.name, '--remove-source'];
    const { cpuMs } = await session.cost(() => shoal(session, ...move));
    record('tar piped into tar, ms of CPU time per MiB', tarMs / TOTAL_MIB);
    record('volume move, ms of CPU time per MiB', cpuMs / TOTAL_MIB);
    record('volume move, CPU time relative to tar', cpuMs / tarMs);
    record('volume backup, ms of CPU time per MiB', (await backupCpuMs(session)) / TOTAL_MIB);
  },
  async tearDown(session) {
    const { host } = await locate(session);
    await session.removeService(NAME);
    await poll('the volume to be removed', async () => {
      return (await session.cluster.api(host, 'DELETE', `/volumes/${NAME}`)).status < 400;
    });
  },
};

function shoal({ checkout, manager }: Session, ...args: string[]): Promise<unknown> {
  const all = ['-H', `unix://${manager.socket}`, ...args];
  return promisify(execFile)(`${checkout}deploy/shoal`, all, BOUNDS);
}

/** Includes the backup of the cluster's state, and the derivation of the keys. */
async function backupCpuMs(session: Session): Promise<number> {
  const directory = await mkdtemp(join(tmpdir(), 'shoal-bench-'));
  const Name = session.newName();
  try {
    await session.call('POST', '/secrets/create', { Name, Data: btoa('a long passphrase') });
    const flags = ['--to', directory, '--passphrase-secret', Name, '--volume', NAME];
    await shoal(session, 'backup', 'schedule', ...flags, '@yearly');
    const { cpuMs } = await session.cost(() => shoal(session, 'backup', 'now'));
    await shoal(session, 'backup', 'off');
    return cpuMs;
  } finally {
    await rm(directory, { recursive: true });
  }
}

/** Waits until the task runs, and returns its host and the directory of its volume. */
async function locate(session: Session): Promise<Readonly<{ host: Host; path: string }>> {
  const { cluster, manager } = session;
  const [task] = await cluster.running(manager, NAME, 1);
  const node = (await cluster.nodes(manager)).find(({ ID }) => ID === task?.NodeID);
  const host = cluster.hosts.find(({ name }) => name === node?.Description.Hostname);
  if (host === undefined) throw new Error(`no host runs the task of ${NAME}`);
  const volume = await session.call<{ Mountpoint: string }>(
    'GET',
    `/volumes/${NAME}`,
    undefined,
    host,
  );
  return { host, path: volume.Mountpoint };
}

async function runOn(session: Session, host: Host, ...command: string[]): Promise<Output> {
  const output = await session.cluster.exec(host, ...command);
  if (output.code !== 0) throw new Error(`${command[0]} failed on ${host.name}: ${output.stderr}`);
  return output;
}
