import { execFileSync } from 'node:child_process';
import { mkdirSync, writeFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';

const SOURCE = fileURLToPath(new URL('managed-plugin.c', import.meta.url));

/** Returns the config.json of the plugin in `managed-plugin.c`. `store` is the host directory of its files. */
export function pluginConfig(store: string) {
  return {
    description: 'A plugin for tests',
    documentation: 'none',
    entrypoint: ['/plugin'],
    interface: { socket: 'test.sock', types: ['docker.volumedriver/1.0', 'docker.logdriver/1.0'] },
    network: { type: 'host' },
    linux: { capabilities: ['CAP_SYS_ADMIN'] },
    propagatedMount: '/data',
    env: [
      { name: 'MODE', settable: ['value'], value: 'serve' },
      { name: 'FIXED', value: '1' },
    ],
    args: { name: 'args', settable: ['value'], value: [] },
    mounts: [
      {
        name: 'store',
        source: store,
        destination: '/store',
        type: 'bind',
        options: ['rbind'],
        settable: ['source'],
      },
    ],
  };
}

/** Writes a directory for `docker plugin create`. */
export function buildPlugin(directory: string, config: object): void {
  mkdirSync(`${directory}/rootfs`, { recursive: true });
  writeFileSync(`${directory}/config.json`, JSON.stringify(config));
  execFileSync('cc', ['-static', '-s', '-o', `${directory}/rootfs/plugin`, SOURCE]);
}
