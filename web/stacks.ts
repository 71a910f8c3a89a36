import type { Level } from '../shared/dashboard/tasks.ts';
import type { Cluster, ServiceRow } from './model.ts';

export type StackRow = Readonly<{
  name: string;
  services: readonly ServiceRow[];
  running: number;
  wanted: number;
  level: Level;
  /** The reason why the stack's first unhealthy service is not running as desired. */
  reason: string;
}>;

const LEVELS_BY_SEVERITY: readonly Level[] = ['bad', 'busy', 'ok', 'off'];

/** Groups the services into stacks. Unhealthy stacks come first, as in the service list. */
export function stacksOf({ services }: Cluster): readonly StackRow[] {
  const groups = Map.groupBy(services, ({ stack }) => stack);
  groups.delete('');
  const rows = [...groups].map(([name, members]): StackRow => {
    const level =
      LEVELS_BY_SEVERITY.find((each) => members.some((member) => member.level === each)) ?? 'off';
    const failing = members.find((member) => member.level === 'bad');
    return {
      name,
      services: members,
      running: members.reduce((sum, { running }) => sum + running, 0),
      wanted: members.reduce((sum, { wanted }) => sum + wanted, 0),
      level,
      reason: failing === undefined ? '' : `${failing.name}: ${failing.reason}`,
    };
  });
  const order = (row: StackRow) => (row.level === 'bad' ? 0 : 1);
  return rows.sort((a, b) => order(a) - order(b) || a.name.localeCompare(b.name, 'en'));
}
