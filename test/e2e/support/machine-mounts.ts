import { realpathSync } from 'node:fs';

/** Returns the flags of `docker service create` that let a task of the test image run this machine's programs. */
export function machineMounts(...paths: string[]): string {
  return ['/lib', '/usr', ...(process.arch === 'x64' ? ['/lib64'] : []), ...paths]
    .map((path) => `--mount type=bind,src=${realpathSync(path)},dst=${path},ro`)
    .join(' ');
}
