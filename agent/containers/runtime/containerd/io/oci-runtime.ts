import type { OciRuntimeName } from '../../options.ts';
import { installedProgram, installWrapper } from './wrappers.ts';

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
  const crun = installedProgram('crun', PATH);
  const { major = 0, minor = 0 } = crun ?? {};
  if (major < OLDEST[0] || (major === OLDEST[0] && minor < OLDEST[1])) return 'runc';
  return installWrapper('crun', crun, directory, loggerPath);
}
