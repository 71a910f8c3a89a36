import { copyFile } from 'node:fs/promises';
import { dirname } from 'node:path';
import { createDirectory } from '../../../../shared/io/disk-sync.ts';
import { replaceFile } from '../../../../shared/io/replace-file.ts';
import { DamagedFileError, ifDamaged, readStateFile } from '../../../../shared/io/state-file.ts';
import {
  arrayOf,
  isBoolean,
  isNumber,
  isString,
  objectWith,
  optional,
  recordOf,
} from '../../../../shared/json/shape.ts';
import type { Log } from '../../../../shared/log.ts';
import type { DefinitionStore } from '../network-table.ts';
import type { HostNetwork } from '../types.ts';

const FILE = objectWith({ networks: Array.isArray });
const POOL = objectWith({
  subnet: isString,
  gateway: isString,
  range: optional(isString),
  auxAddresses: optional(recordOf(isString)),
});
const NETWORK = objectWith({
  id: isString,
  name: isString,
  driver: isString,
  createdAtMs: isNumber,
  labels: recordOf(isString),
  options: recordOf(isString),
  internal: isBoolean,
  ipv6: isBoolean,
  pools: arrayOf(POOL),
});
const REMEDY = 'restore the file and restart shoald, or recreate the missing networks';

/**
 * The networks that users created, as one JSON file. If the file is damaged, the readable networks are loaded, and the next save
 * keeps the damaged file as `PATH.damaged`.
 */
export function definitionFile(path: string, log: Log): DefinitionStore {
  let damage: DamagedFileError | undefined;
  const read = async (): Promise<HostNetwork[]> => {
    const all =
      (await readStateFile<{ networks: HostNetwork[] }>(path, FILE, REMEDY))?.networks ?? [];
    const intact = all.filter(NETWORK);
    const reason = `${all.length - intact.length} of ${all.length} networks cannot be read`;
    if (intact.length < all.length) damage = new DamagedFileError(path, reason, REMEDY);
    return intact;
  };
  return {
    get damage() {
      return damage?.message;
    },
    async load() {
      damage = undefined;
      const networks = await read().catch((error: unknown) => {
        damage = ifDamaged(error);
        return [];
      });
      if (this.damage !== undefined) log.error(this.damage);
      return networks;
    },
    async save(networks) {
      await createDirectory(dirname(path));
      // The operator may have removed the file already.
      if (damage !== undefined) await Promise.allSettled([copyFile(path, `${path}.damaged`)]);
      await replaceFile(path, JSON.stringify({ networks }, undefined, 2));
      damage = undefined;
    },
  };
}
