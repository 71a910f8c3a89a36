import { causeText, objectText } from '../shared/dashboard/problem-text.ts';
import type { Level } from '../shared/dashboard/tasks.ts';
import { type Cluster, faultsOf, type ServiceRow } from './model.ts';

export type StackRow = Readonly<{
  name: string;
  services: readonly ServiceRow[];
  running: number;
  wanted: number;
  level: Level;
  /** The most severe problem of the stack and its objects, or empty. */
  reason: string;
}>;

const LEVELS_BY_SEVERITY: readonly Level[] = ['bad', 'busy', 'ok', 'off'];

/** Groups the services into stacks. Unhealthy stacks come first, as in the service list. */
export function stacksOf({ services, problems }: Cluster): readonly StackRow[] {
  const groups = Map.groupBy(services, ({ stack }) => stack);
  groups.delete('');
  const faults = faultsOf(problems);
  const rows = [...groups].map(([name, members]): StackRow => {
    const fault = faults.find(({ Object: subject }) => subject.Stack === name);
    const level =
      LEVELS_BY_SEVERITY.find((each) => members.some((member) => member.level === each)) ?? 'off';
    return {
      name,
      services: members,
      running: members.reduce((sum, { running }) => sum + running, 0),
      wanted: members.reduce((sum, { expected }) => sum + expected, 0),
      level: fault === undefined ? level : 'bad',
      reason: fault === undefined ? '' : `${objectText(fault)}: ${causeText(fault)}`,
    };
  });
  const order = (row: StackRow) => (row.level === 'bad' ? 0 : 1);
  return rows.sort((a, b) => order(a) - order(b) || a.name.localeCompare(b.name, 'en'));
}
