import { readFile } from 'node:fs/promises';
import { dirname } from 'node:path';
import { messageOf, ShoalError } from '../../../../shared/errors.ts';
import { createDirectory } from '../../../../shared/io/disk-sync.ts';
import { replaceFile } from '../../../../shared/io/replace-file.ts';
import type { DefinitionStore } from '../network-table.ts';
import type { HostNetwork } from '../types.ts';

/** Networks that users made, as one JSON file that is replaced whole. */
export function definitionFile(path: string): DefinitionStore {
  return {
    async load() {
      let text: string;
      try {
        text = await readFile(path, 'utf8');
      } catch (error) {
        if ((error as NodeJS.ErrnoException).code === 'ENOENT') return [];
        throw error;
      }
      try {
        return (JSON.parse(text) as { networks: HostNetwork[] }).networks;
      } catch (error) {
        // Not taken for empty: the next network that is made would end all others.
        throw new ShoalError('internal', `${path} is damaged: ${messageOf(error)}`, {
          cause: error,
        });
      }
    },
    async save(networks) {
      await createDirectory(dirname(path));
      await replaceFile(path, JSON.stringify({ networks }, undefined, 2));
    },
  };
}
