// Follows the changes of passwords that the leader makes in the databases of a stack.

import type { DatabaseAccountJson } from '../../../shared/docker/api/stack-values.ts';
import { readValues } from '../../../shared/project/values/stored.ts';
import { printable } from '../../../shared/text/text.ts';
import type { Engine } from '../../engine/io/engine.ts';
import { follow } from '../../follow/io/follow.ts';
import { printLine, progressLogger } from '../../output/io/output.ts';

/** Covers the start of a database. The leader continues afterwards. */
const WAIT_MS = 120_000;

export const accountText = ({ User, Service }: DatabaseAccountJson) => `user ${User} in ${Service}`;

/** Returns the accounts once no change is pending, or after two minutes. */
export function settledAccounts(
  engine: Engine,
  stack: string,
  isAwaited: (account: DatabaseAccountJson) => boolean,
  signal: AbortSignal,
): Promise<DatabaseAccountJson[]> {
  const [untilMs, log] = [Date.now() + WAIT_MS, progressLogger()];
  const operation = { subject: 'the change of the password', check: 'shoal status', signal };
  return follow(operation, async () => {
    const { History } = await readValues(engine, stack);
    const accounts = (History?.Accounts ?? []).filter(isAwaited);
    const open = accounts.find(({ State }) => State === 'pending');
    if (open === undefined || Date.now() > untilMs) return accounts;
    log(open.Service, printable(`waiting to set the password of ${accountText(open)}`));
    return undefined;
  });
}

/** Prints the accounts that have got their password, and returns a message for each of the others. */
export function reportAccounts(accounts: readonly DatabaseAccountJson[]): string[] {
  for (const account of accounts.filter(({ State }) => State === 'set'))
    printLine(printable(`Changed the password of ${accountText(account)} to the stored value`));
  return accountProblems(accounts);
}

/** Returns a message for each account that has not got its password. */
export function accountProblems(accounts: readonly DatabaseAccountJson[]): string[] {
  return accounts.flatMap((account) => {
    const { State, Problem = 'the database is not running' } = account;
    const subject = `the password of ${accountText(account)}`;
    if (State === 'failed')
      return printable(
        `cannot set ${subject}: ${Problem}. Set it with the database's client: "shoal env --values" shows the value`,
      );
    return State === 'pending'
      ? printable(`${subject} is not set yet, because ${Problem}. Shoal keeps trying`)
      : [];
  });
}
