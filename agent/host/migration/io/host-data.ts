import { readdir } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { crc32 } from 'node:zlib';
import { createDirectory } from '../../../../shared/io/disk-sync.ts';
import { ifNotFound } from '../../../../shared/io/if-not-found.ts';
import { ifDamaged, readStateBytes } from '../../../../shared/io/state-file.ts';
import type { Log } from '../../../../shared/log.ts';
import type { HostData, HostDirectory } from '../../../../shared/migrations/types.ts';
import type { ContainerRecords, HostDirectories, ReplaceFile } from '../types.ts';
import { copyPath } from './copies.ts';

type Deps = HostDirectories &
  Readonly<{ containers: ContainerRecords; replace: ReplaceFile; log: Log }>;

/** Returns the data of this host, which has the given format. The old content of a record is copied before it is replaced. */
export function hostData(deps: Deps, format: number): HostData {
  const { stateDir, runDir, containers, replace, log } = deps;
  const directory = (root: string, keepsCopies: boolean): HostDirectory => ({
    list: (path) => readdir(join(root, path)).catch(ifNotFound([])),
    async rewrite(name, rewrite) {
      const path = join(root, name);
      const before = await readStateBytes(path, 'it was not migrated').catch((error: unknown) => {
        log.warn('skipping an unreadable file', { error: ifDamaged(error).message });
        return undefined;
      });
      const after = before && rewrite(before);
      if (before === undefined || after === undefined) return;
      if (keepsCopies) await replace(copyPath(path, format), before);
      await replace(path, after);
    },
  });
  return {
    state: directory(stateDir, true),
    // The run directory describes only the current boot, and its readers list whole directories.
    run: directory(runDir, false),
    async rewriteContainers(rewrite) {
      // Finish the listing first, because it has a deadline and the writes can be slow.
      const changes: Readonly<{ id: string; before: Uint8Array; after: Uint8Array }>[] = [];
      for await (const [id, before] of containers.list()) {
        const after = rewrite(before);
        if (after !== undefined) changes.push({ id, before, after });
      }
      for (const { id, before, after } of changes) {
        const copy = copyPath(
          join(stateDir, 'containers', 'containers', id, 'config.json'),
          format,
        );
        await createDirectory(dirname(copy), 0o711);
        await replace(copy, before);
        await containers.replace(id, after);
      }
    },
    crc32,
  };
}
