import { h } from 'preact';
import type { ExplanationJson } from '../../shared/docker/api/advice.ts';
import { usePolled } from './use-polled.ts';

const MAX_REASONS = 10;
const MAX_NAMES = 5;

/** Shows why each node rejects a pending task of a service. Nodes with the same reason share a line. */
export function Placement({ serviceId }: Readonly<{ serviceId: string }>) {
  const { value, problem } = usePolled<ExplanationJson>(`services/${serviceId}/explain`, {
    pauseMs: 5_000,
  });
  if (problem !== '')
    return h('p', { class: 'quiet' }, `The reasons of the nodes are unknown: ${problem}`);
  if (value === undefined) return null;
  const reasons = [...Map.groupBy(value.Nodes, ({ Refusal }) => Refusal ?? 'can accept a task')];
  const more = reasons.length - MAX_REASONS;
  return h(
    'details',
    { class: 'failures', open: true, 'aria-label': 'reasons of the nodes' },
    h('summary', null, 'Why no node runs the pending task'),
    h(
      'ul',
      null,
      reasons.slice(0, MAX_REASONS).map(([reason, nodes]) => {
        const names = nodes.slice(0, MAX_NAMES).map(({ Hostname }) => Hostname);
        const others = nodes.length > MAX_NAMES ? ` and ${nodes.length - MAX_NAMES} more` : '';
        return h(
          'li',
          { key: reason },
          h('b', null, names.join(', ') + others),
          h('span', null, reason),
        );
      }),
      more > 0 &&
        h(
          'li',
          { class: 'quiet' },
          `And ${more} more. Run "shoal service explain ${value.ServiceName}".`,
        ),
    ),
  );
}
