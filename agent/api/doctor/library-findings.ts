import type { OutdatedProcess } from '../../host/process/io/outdated-processes.ts';
import { warning } from './finding.ts';
import type { Finding } from './types.ts';

const NAMES: Readonly<Record<OutdatedProcess['kind'], string>> = {
  shoald: 'shoald',
  manager: 'the manager',
  shim: "containerd's shims",
  'wireguard-go': 'wireguard-go',
};

/** Warns about the processes that keep a library that an update has replaced. */
export function libraryFindings(processes: readonly OutdatedProcess[]): Finding[] {
  if (processes.length === 0) return [];
  const list = (items: readonly string[]) => [...new Set(items)].join(', ');
  const files = processes.flatMap(({ libraries }) =>
    libraries.map((path) => path.slice(path.lastIndexOf('/') + 1)),
  );
  const text = `an update has replaced ${list(files)}, but the old version is still in use by ${list(processes.map(({ kind }) => NAMES[kind]))}`;
  const remedy = processes.every(({ kind }) => kind === 'shoald' || kind === 'manager')
    ? 'restart shoald, on one manager at a time'
    : 'reboot this host, for example with "shoal cluster reboot"';
  return [warning('libraries', text, remedy)];
}
