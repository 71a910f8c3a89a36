import { realpathSync } from 'node:fs';

/** Returns the flags of `docker service create` that let a task of the test image run this machine's programs. */
export function machineMounts(...paths: string[]): string {
  return ['/lib', '/usr', ...(process.arch === 'x64' ? ['/lib64'] : []), ...paths]
    .map((path) => `--mount type=bind,src=${realpathSync(path)},dst=${path},ro`)
    .join(' ');
}

/** Like `machineMounts`, for this Node and the sources in `root`. The task reads the run's compile cache. */
export function nodeMounts(root: string): string {
  const cache = process.env.NODE_COMPILE_CACHE;
  if (cache === undefined) return machineMounts(root, process.execPath);
  return `${machineMounts(root, process.execPath, cache)} --env NODE_COMPILE_CACHE=${cache}`;
}
