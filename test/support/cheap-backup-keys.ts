import test from 'ava';
import { SCRYPT } from '../../shared/backups/format.ts';

/** Lowers the cost of the keys that this file's tests derive for new backups. At the real cost, a key takes a third of a second. */
export function useCheapBackupKeys(): void {
  const real = { ...SCRYPT };
  test.before(() => void Object.assign(SCRYPT, { N: 16 }));
  test.after.always(() => void Object.assign(SCRYPT, real));
}
