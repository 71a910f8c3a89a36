import { parseBackupName } from '../../../../shared/backups/names.ts';
import type { RecoveryStart } from '../../../../shared/process/manager-start.ts';
import { HttpError } from '../../http/http.ts';

/** Parses the parameters with which a restore begins a disaster recovery. Returns undefined if it has none. */
export function recoveryStartOf(query: URLSearchParams): RecoveryStart | undefined {
  const backup = query.get('recoverFrom');
  if (backup === null) return undefined;
  if (parseBackupName(backup) === undefined)
    throw new HttpError(400, 'invalid parameter "recoverFrom": expected the name of a backup');
  const numberOf = (name: string, pattern: RegExp) => {
    const text = query.get(name) ?? '0';
    if (pattern.test(text)) return Number(text);
    throw new HttpError(400, `invalid parameter "${name}": expected a whole number`);
  };
  return {
    backup,
    untilMs: numberOf('untilMs', /^\d{1,15}$/),
    nodes: numberOf('nodes', /^\d{1,6}$/),
  };
}
