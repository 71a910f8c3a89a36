// Decides whether Shoal is right to refuse a deployment that has no `--yes`.

import type { ContainerRow } from './container-rows.ts';
import type { Observation, PlanFinding } from './platforms.ts';
import { CONTAINER_FILES } from './project.ts';

/** The other findings that `--yes` accepts. No chore is a reason for one of them. */
const OTHER_BLOCKERS = [
  'anonymous-volume-dropped',
  'database-emptied',
  'database-outside-volume',
  'path-covered',
  'port-published',
  'snapshot-ignored',
];

export type Refusal = Readonly<{
  stack: string;
  plan: readonly PlanFinding[];
  containerRows: readonly ContainerRow[];
  /** Compose's replicas before and after the same deployment. */
  before: Observation;
  after: Observation;
}>;

/**
 * Returns the services whose files the user agrees to delete. Throws unless each of them has rows in its containers, and
 * Compose has replaced those containers too.
 */
export function confirmedServices({
  stack,
  plan,
  containerRows,
  before,
  after,
}: Refusal): string[] {
  const isReplaced = (service: string) =>
    before[service]?.every(
      (old) => !after[service]?.some((one) => one.container === old.container),
    );
  const confirmed = plan.flatMap(({ code, text }) => {
    const isUnchecked = code === 'unchecked' && text.includes('outside its volumes');
    if (isUnchecked || OTHER_BLOCKERS.includes(code)) throw new Error(`the plan warns: ${text}`);
    if (code !== 'files-deleted') return [];
    const found = containerRows.find(({ service }) => text.includes(` ${stack}_${service} has`));
    if (found === undefined || !text.includes(CONTAINER_FILES.target))
      throw new Error(`the plan warns about files that no replica has written: ${text}`);
    if (!isReplaced(found.service))
      throw new Error(`Compose keeps the containers, but the plan warns: ${text}`);
    return [found.service];
  });
  if (confirmed.length === 0) throw new Error('shoal deploy failed, but Compose succeeded');
  return confirmed;
}
