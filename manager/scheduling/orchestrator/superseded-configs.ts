import type { Config } from '../../../shared/gen/shoal/v1/objects.ts';
import { SUPERSEDED_LABEL } from '../../../shared/labels/names.ts';
import { type LeaderDeps, runLeaderLoop } from '../../model/loop/loop.ts';
import { removeAction } from '../../store/tables.ts';
import type { ReadView } from '../../store/types.ts';

/** Returns the configs that were kept for a rollback, and that no current or previous spec names any more. */
export function collectableConfigs(view: ReadView): Config[] {
  const isNamed = (id = '') => view.countByKey('service', 'config', id) > 0;
  return view
    .byKey('config', 'label', SUPERSEDED_LABEL)
    .filter(({ id, spec }) => !isNamed(id) && !isNamed(spec?.labels[SUPERSEDED_LABEL]));
}

/** Runs the leader loop that removes the superseded configs that no rollback needs. */
export function runConfigCollector(deps: LeaderDeps, signal: AbortSignal): Promise<void> {
  const { store } = deps;
  return runLeaderLoop(
    deps,
    {
      name: 'config-collector',
      start: () => undefined,
      onCommit: ({ changes }) =>
        store.countByKey('config', 'label', SUPERSEDED_LABEL) > 0 &&
        changes.some(({ table }) => table === 'service' || table === 'config'),
      decide: () => ({
        units: collectableConfigs(store).map(({ id }) => [removeAction('config', id)]),
      }),
      failed: () => undefined,
    },
    signal,
  );
}
