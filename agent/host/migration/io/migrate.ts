import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { messageOf, ShoalError } from '../../../../shared/errors.ts';
import { DIRECTORY_LOCK } from '../../../../shared/io/directory-lock.ts';
import { ifNotFound } from '../../../../shared/io/if-not-found.ts';
import { replaceFile } from '../../../../shared/io/replace-file.ts';
import { runChecked } from '../../../../shared/io/run-program.ts';
import { readStateFile } from '../../../../shared/io/state-file.ts';
import type { Log } from '../../../../shared/log.ts';
import { CURRENT_FORMAT, readableFormat } from '../../../../shared/migrations/format.ts';
import type { Migration } from '../../../../shared/migrations/types.ts';
import { isDiskFault } from '../../../../shared/reasons/disk-errors.ts';
import { SHOAL_VERSION } from '../../../../shared/version.ts';
import type { ContainerRecords, HostDirectories, ReplaceFile } from '../types.ts';
import { hostData } from './host-data.ts';

const FORMAT_FILE = 'format';
/** The entries of a state directory in which shoald has stored nothing yet. */
const INITIAL_NAMES = [DIRECTORY_LOCK, 'lost+found'];

/** Throws if the state directory has a newer format, or if the host must reboot before its migration. Changes nothing. */
export async function checkHostFormat({ stateDir, runDir }: HostDirectories): Promise<void> {
  if (await isNew(stateDir)) return;
  // `join` normalizes the paths in the same way as those in the arguments of running processes.
  const directories = [stateDir, runDir].map((path) => join(path, '.'));
  for (const { host } of await pendingMigrations(stateDir)) {
    if (host === undefined) continue;
    const refusal = await runChecked('sh', ['-c', host.rebootCheck, 'sh', ...directories]);
    if (refusal !== '') throw new ShoalError('failed-precondition', refusal.trim());
  }
}

/** Gives a new state directory the current format. Call it before anything else is stored there. */
export async function recordFormatIfNew(stateDir: string, log: Log): Promise<void> {
  if (await isNew(stateDir)) await recordFormat(stateDir, CURRENT_FORMAT, replaceFile, log);
}

/** Runs the pending migrations. The format is recorded last, so the next start completes an interrupted migration. */
export async function migrateHost(
  { stateDir, runDir }: HostDirectories,
  containers: ContainerRecords,
  log: Log,
  replace: ReplaceFile = replaceFile,
): Promise<void> {
  const migrations = await pendingMigrations(stateDir);
  for (const [at, migration] of migrations.entries()) {
    const { format, host } = migration;
    // A disk fault can be ignored only for the last format, so an earlier one is recorded only before another conversion.
    const isRecorded = format === CURRENT_FORMAT || migrations[at + 1]?.host !== undefined;
    try {
      const data = hostData({ stateDir, runDir, containers, replace, log }, format - 1);
      await host?.convert(data, migration);
      if (isRecorded) await recordFormat(stateDir, format, replace, log);
    } catch (error) {
      throw new ShoalError(
        'internal',
        `cannot migrate ${stateDir} to data format ${format}: ${messageOf(error)}; no data was lost, and the next start of shoald continues the migration`,
        { cause: error },
      );
    }
    if (isRecorded) log.info('migrated the stored data of this host', { format });
  }
}

async function pendingMigrations(stateDir: string): Promise<readonly Migration[]> {
  const remedy = `delete the file, unless a later version than Shoal ${SHOAL_VERSION} has run on this host`;
  const isFormat = (json: unknown) => Number.isSafeInteger(json) && (json as number) > 0;
  const recorded = await readStateFile<number>(join(stateDir, FORMAT_FILE), isFormat, remedy);
  const format = readableFormat(`the state directory ${stateDir}`, recorded);
  if (format === CURRENT_FORMAT) return [];
  const { migrationsAfter } = await import('../../../../shared/migrations/list.ts');
  return migrationsAfter(format);
}

async function recordFormat(
  stateDir: string,
  format: number,
  replace: ReplaceFile,
  log: Log,
): Promise<void> {
  try {
    await replace(join(stateDir, FORMAT_FILE), `${format}\n`);
  } catch (error) {
    // shoald must start on a full or read-only disk. Its next start repeats the migration, which then changes nothing.
    if (format !== CURRENT_FORMAT || !isDiskFault(error)) throw error;
    log.warn('cannot record the format of the state directory', { error: messageOf(error) });
  }
}

async function isNew(stateDir: string): Promise<boolean> {
  const names: string[] = await readdir(stateDir).catch(ifNotFound([]));
  return names.every((name) => INITIAL_NAMES.includes(name));
}
