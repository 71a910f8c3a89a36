import { execFile } from 'node:child_process';
import { readFile } from 'node:fs/promises';
import { arch, cpus, machine, release, totalmem } from 'node:os';
import { promisify } from 'node:util';
import type { HostFacts } from '../types.ts';

const ARCHITECTURES: Readonly<Record<string, string>> = { x64: 'amd64', ia32: '386' };

/** Reads what this host is. What cannot be read is left empty: it is shown and not decided on. */
export async function hostFacts(
  known: Pick<
    HostFacts,
    | 'hostname'
    | 'stateDirectory'
    | 'labels'
    | 'genericResources'
    | 'registries'
    | 'logDriver'
    | 'confinement'
    | 'containerdVersion'
    | 'shoalVersion'
    | 'cgroupVersion'
    | 'limits'
    | 'warnings'
  > &
    Readonly<{ ociRuntime: string }>,
): Promise<HostFacts> {
  const [osRelease, version] = await Promise.all([
    readFile('/etc/os-release', 'utf8').catch(() => ''),
    versionOf(known.ociRuntime),
  ]);
  const field = (name: string) =>
    new RegExp(`^${name}="?([^"\n]*)"?$`, 'm').exec(osRelease)?.[1] ?? '';
  return {
    ...known,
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

async function versionOf(program: string): Promise<string> {
  const found = await promisify(execFile)(program, ['--version'], { timeout: 5000 }).catch(() => ({
    stdout: '',
  }));
  return / version (\S+)/.exec(found.stdout)?.[1] ?? '';
}
