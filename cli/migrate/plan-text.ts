import { table } from '../terminal/table.ts';
import { type Item, itemsOf, type Plan, type Verdict } from './plan-types.ts';
import type { RollbackItem } from './rollback.ts';

const VERDICT_LABELS: Readonly<Record<Verdict, string>> = {
  make: 'migrate',
  stop: 'stop in Docker',
  there: 'exists',
  wait: 'deferred',
  no: 'cannot migrate',
};

export function planText(plan: Plan): string {
  const rows = itemsOf(plan).map((item) => [
    item.kind,
    item.name,
    VERDICT_LABELS[item.verdict],
    [...sizeOf(item), ...item.notes].join('; '),
  ]);
  const notes = plan.notes.map((note) => `${note}\n`).join('');
  if (rows.length === 0) return `${notes}There is nothing to migrate.\n`;
  return `${notes}${table(['WHAT', 'NAME', 'PLAN', 'NOTES'], rows)}`;
}

function sizeOf({ kind, job }: Item): string[] {
  if (kind !== 'image' || job === undefined) return [];
  const { bytes } = job as { bytes: number };
  return [`${Math.ceil(bytes / 2 ** 20)} MiB`];
}

export function rollbackText(returns: readonly RollbackItem[]): string {
  if (returns.length === 0)
    return 'There is nothing to roll back: no migration has stopped anything in Docker.\n';
  const rows = returns.map(({ kind, name, here, starts }) => {
    const action = starts ? 'restart in Docker' : 'restore the restart policy in Docker';
    return [
      kind,
      name,
      here === undefined ? action : `remove from Shoal (volumes are kept) and ${action}`,
    ];
  });
  return table(['WHAT', 'NAME', 'PLAN'], rows);
}
