// Describes the stored values that have changed since a backup. The restored data can depend on the earlier ones.

import type { ValueHistoryJson } from '../../shared/docker/api/stack-values.ts';
import { accountText } from '../stack/passwords/accounts.ts';

/** Returns the lines for the plan of a restore. `synchronized` has the services whose databases get their current passwords. */
export function changedValueLines(
  stack: string,
  { Changes, Accounts }: ValueHistoryJson,
  backupAtMs: number,
  synchronized: readonly string[],
): string[] {
  const later = Changes.filter(({ At }) => Date.parse(At) >= backupAtMs);
  // The first change after the backup has replaced the value that the backup was made with.
  const changed = [...Map.groupBy(later, ({ Name }) => Name)].flatMap(([name, [first]]) =>
    first?.Reverted ? [] : name,
  );
  const accounts = Accounts.filter(({ Service }) => synchronized.includes(Service));
  const usersOf = (name: string) => accounts.filter(({ Variables }) => Variables.includes(name));
  const others = changed.filter((name) => usersOf(name).length === 0).sort();
  return [
    ...changed.flatMap((name) =>
      usersOf(name).map(
        (one) =>
          `${name} has changed since the backup, so ${accountText(one)} gets the current password`,
      ),
    ),
    ...(others.length > 0
      ? [
          `Warning: these stored values of stack ${stack} have changed since the backup: ${others.join(', ')}. The services keep the current values. If the restored data has an earlier one, such as a password, change it there`,
        ]
      : []),
  ];
}
