import { BLOCKERS } from '../../manager/safety/blockers.ts';
import { fromTemplate, table } from './page.ts';

/** Renders the table of what delays the reboot, upgrade or removal of a node. */
export function renderBlockers(): string {
  const rowsOf = (isTemporary: boolean) =>
    table(
      ['Blocker', 'Applies while', 'Delays', 'To end the wait'],
      BLOCKERS.filter((blocker) => blocker.isTemporary === isTemporary).map(
        ({ name, condition, delays, remedy }) => [name, condition, delays.join(', '), remedy],
      ),
    );
  return fromTemplate('blockers.md.in', { operations: rowsOf(true), faults: rowsOf(false) });
}
