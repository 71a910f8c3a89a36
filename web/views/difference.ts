import { h } from 'preact';
import type { DifferenceLine } from '../../shared/project/steps/io/difference.ts';

const SIGNS = { added: '+ ', removed: '− ', same: '  ', gap: '⋯' } as const;

export function Difference({ lines }: Readonly<{ lines: readonly DifferenceLine[] }>) {
  return h(
    'pre',
    { class: 'difference', 'aria-label': 'Difference', tabIndex: 0 },
    lines.map(({ kind, text }, at) =>
      h('span', { key: at, class: kind }, `${SIGNS[kind]}${text}\n`),
    ),
  );
}
