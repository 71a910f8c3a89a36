import type { HostMigration } from '../../types.ts';
import { convertAssignments } from './assignments.ts';
import { REBOOT_CHECK } from './reboot-check.ts';
import { convertContainer, convertPluginMount, convertVolume } from './records.ts';

export const HOST_MIGRATION: HostMigration = {
  rebootCheck: REBOOT_CHECK,

  async convert(host, migration) {
    const { state, run } = host;
    for (const name of await state.list('volumes')) {
      await state.rewrite(`volumes/${name}/volume.json`, convertVolume);
    }
    for (const name of await run.list('plugin-volumes')) {
      await run.rewrite(`plugin-volumes/${name}`, (bytes) => convertPluginMount(name, bytes));
    }
    await state.rewrite('tasks/assignments.bin', (bytes) =>
      convertAssignments(bytes, migration, host.crc32),
    );
    await host.rewriteContainers(convertContainer);
  },
};
