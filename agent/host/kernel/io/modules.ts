import { existsSync } from 'node:fs';
import { release } from 'node:os';
import { readTextOrEmpty } from '../../process/io/processes.ts';
import { moduleRemedy } from '../module-remedy.ts';

const indexPath = (name: string) => `/lib/modules/${release()}/modules.${name}`;

/** Reports whether the kernel has a module, without loading it. */
export function hasModule(module: string): boolean {
  if (existsSync(`/sys/module/${module}`)) return true;
  return ['dep', 'builtin'].some((name) =>
    readTextOrEmpty(indexPath(name)).includes(`/${module}.ko`),
  );
}

/**
 * Returns the modules that the kernel is known to lack. A host that shares another machine's kernel has no module
 * index, so the result is empty there.
 */
export function missingModules(modules: readonly string[]): string[] {
  return existsSync(indexPath('builtin')) ? modules.filter((name) => !hasModule(name)) : [];
}

/** Returns the instruction for installing a missing module on this host. */
export function hostModuleRemedy(): string {
  const osRelease = readTextOrEmpty('/etc/os-release');
  return moduleRemedy({ osRelease, kernelRelease: release(), architecture: process.arch });
}
