import { mkdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { runCheckedSync } from '../../../../../shared/io/run-program.ts';
import type { CgroupMounts } from '../../cgroups/cgroup.ts';
import type { OciRuntimeName } from '../../options.ts';
import { type LogHelper, link } from '../../streams/io/log-helper.ts';

/** Minimum crun version, as shipped in Debian 12. Earlier versions lack options that containerd's shim passes. */
const OLDEST = [1, 8] as const;
const PATH = `${process.env.PATH ?? '/usr/bin:/bin'}:/usr/local/sbin:/usr/sbin:/sbin`;

/**
 * Returns the OCI runtime for new containers. crun is preferred because it needs half the CPU time of runc, and it is
 * called through the wrapper `logger/with-crun.c`. `directory` must be on disk, because container records keep the path
 * of the wrapper.
 */
export function chooseOciRuntime(
  configured: OciRuntimeName | undefined,
  mounts: CgroupMounts,
  directory: string,
  helper: Pick<LogHelper, 'path' | 'servesClients' | 'wrapsCrun'>,
): string {
  if (configured === 'runc') return 'runc';
  const [major = 0, minor = 0] = crunVersion();
  if (major < OLDEST[0] || (major === OLDEST[0] && minor < OLDEST[1])) return 'runc';
  if (!helper.wrapsCrun && (mounts.version === 2 || !isMixed())) return 'crun';
  if (!helper.servesClients) return 'runc';
  mkdirSync(directory, { recursive: true, mode: 0o711 });
  const path = join(directory, 'crun');
  link(helper.path, path);
  return path;
}

/** Returns crun's major and minor version, or an empty array if crun is not installed. */
function crunVersion(): number[] {
  try {
    const text = runCheckedSync('crun', ['--version'], { env: { PATH } });
    return (/version (\d+)\.(\d+)/.exec(text) ?? []).slice(1).map(Number);
  } catch {
    return [];
  }
}

/**
 * Reports whether a cgroup v1 host also has controllers in a v2 hierarchy. crun refuses to run on such a host unless
 * Shoal's wrapper hides the v2 hierarchy.
 */
function isMixed(): boolean {
  try {
    return readFileSync('/sys/fs/cgroup/unified/cgroup.controllers', 'utf8').trim() !== '';
  } catch {
    return false;
  }
}
