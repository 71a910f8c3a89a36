import { randomUUID } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { arch, cpus, machine, release, totalmem } from 'node:os';
import { join } from 'node:path';
import { replaceFile } from '../../../../shared/io/replace-file.ts';
import { runChecked } from '../../../../shared/io/run-program.ts';
import type { HostFacts } from '../types.ts';

const ARCHITECTURES: Readonly<Record<string, string>> = { x64: 'amd64', ia32: '386' };

/** Collects the facts about this host. A value that cannot be read is left empty, because it is only displayed. */
export async function hostFacts(
  known: Pick<
    HostFacts,
    | 'hostname'
    | 'containerd'
    | 'stateDirectory'
    | 'labels'
    | 'genericResources'
    | 'registries'
    | 'logDriver'
    | 'forwardsIpv4'
    | 'confinement'
    | 'containerdVersion'
    | 'shoalVersion'
    | 'cgroupVersion'
    | 'limits'
    | 'warnings'
  > &
    Readonly<{ ociRuntime: string }>,
): Promise<HostFacts> {
  const [id, osRelease, version] = await Promise.all([
    engineId(known.stateDirectory),
    readFile('/etc/os-release', 'utf8').catch(() => ''),
    versionOf(known.ociRuntime),
  ]);
  const field = (name: string) =>
    new RegExp(`^${name}="?([^"\n]*)"?$`, 'm').exec(osRelease)?.[1] ?? '';
  return {
    ...known,
    id,
    kernelVersion: release(),
    operatingSystem: field('PRETTY_NAME') || 'Linux',
    osVersion: field('VERSION_ID'),
    machine: machine(),
    architecture: ARCHITECTURES[arch()] ?? arch(),
    cpus: cpus().length,
    memoryBytes: totalmem(),
    ociRuntime: { name: known.ociRuntime, version },
  };
}

/**
 * Returns the engine id that is stored in the state directory. Creates an id at the first start or if the file is
 * damaged.
 */
async function engineId(stateDirectory: string): Promise<string> {
  const path = join(stateDirectory, 'engine-id');
  const stored = (await readFile(path, 'utf8').catch(() => '')).trim();
  if (/^[\w:-]+$/.test(stored)) return stored;
  const id = randomUUID();
  // Ignore a failed write, because a full disk must not keep shoald from starting. The next start tries again to store
  // an id.
  return replaceFile(path, `${id}\n`).then(
    () => id,
    () => id,
  );
}

async function versionOf(program: string): Promise<string> {
  const found = await runChecked(program, ['--version'], { timeoutMs: 5000 }).catch(() => '');
  return / version (\S+)/.exec(found)?.[1] ?? '';
}
