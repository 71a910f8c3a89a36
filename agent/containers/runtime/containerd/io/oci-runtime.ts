import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { runCheckedSync } from '../../../../../shared/io/run-program.ts';
import type { OciRuntimeName } from '../../options.ts';
import { link } from '../../streams/io/log-helper.ts';

/** Minimum crun version, as shipped in Debian 12. Earlier versions lack options that containerd's shim passes. */
const OLDEST = [1, 8] as const;
const PATH = `${process.env.PATH ?? '/usr/bin:/bin'}:/usr/local/sbin:/usr/sbin:/sbin`;

/**
 * Returns the OCI runtime for new containers. crun is preferred because it needs half the CPU time of runc, and it is
 * called through the wrapper `native/wrappers/crun.c`. `directory` must be on disk, because container records keep the path
 * of the wrapper.
 */
export function chooseOciRuntime(
  configured: OciRuntimeName | undefined,
  directory: string,
  loggerPath: string,
): string {
  if (configured === 'runc') return 'runc';
  const [major = 0, minor = 0] = crunVersion();
  if (major < OLDEST[0] || (major === OLDEST[0] && minor < OLDEST[1])) return 'runc';
  mkdirSync(directory, { recursive: true, mode: 0o711 });
  const path = join(directory, 'crun');
  link(loggerPath, path);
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
