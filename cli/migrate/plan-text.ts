import { table } from '../terminal/table.ts';
import { type Item, itemsOf, type Plan, type Verdict } from './plan-types.ts';
import type { Return } from './rollback.ts';

const WORDS: Readonly<Record<Verdict, string>> = {
  make: 'take over',
  stop: 'stop the old one',
  there: 'is there',
  wait: 'later',
  no: 'cannot',
};

export function planText(plan: Plan): string {
  const rows = itemsOf(plan).map((item) => [
    item.kind,
    item.name,
    WORDS[item.verdict],
    [...sizeOf(item), ...item.notes].join('; '),
  ]);
  const notes = plan.notes.map((note) => `${note}\n`).join('');
  if (rows.length === 0) return `${notes}There is nothing to take over.\n`;
  return `${notes}${table(['WHAT', 'NAME', 'PLAN', 'NOTES'], rows)}`;
}

function sizeOf({ kind, job }: Item): string[] {
  if (kind !== 'image' || job === undefined) return [];
  const { bytes } = job as { bytes: number };
  return [`${Math.ceil(bytes / 2 ** 20)} MiB`];
}

export function rollbackText(returns: readonly Return[]): string {
  if (returns.length === 0) return 'Nothing there was stopped by this command.\n';
  const rows = returns.map(({ kind, name, here }) => [
    kind,
    name,
    here === undefined
      ? 'start the old one'
      : 'remove the one here, start the old one; its volumes here stay',
  ]);
  return table(['WHAT', 'NAME', 'PLAN'], rows);
}
