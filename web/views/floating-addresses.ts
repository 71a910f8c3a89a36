import { h } from 'preact';
import { floatingAddressText } from '../../shared/dashboard/floating-address-text.ts';
import type { FloatingAddressJson } from '../../shared/docker/api/floating-addresses.ts';
import { Panel, StatusDot } from './parts.ts';
import { usePolled } from './use-polled.ts';

/** Shows the node of each floating address, or nothing if the cluster has none. */
export function FloatingAddresses() {
  const { last = [], problem } = usePolled<FloatingAddressJson[]>('cluster/floating-addresses');
  if (last.length === 0) return null;
  return h(
    Panel,
    {
      name: 'problems floating',
      title: 'Floating addresses',
      count: last.length,
      aside: problem !== '' && h('span', { class: 'quiet' }, 'Last known state'),
    },
    h(
      'ul',
      { tabIndex: 0, 'aria-label': 'floating addresses' },
      last.map((one) =>
        h(
          'li',
          { key: one.Address },
          h(StatusDot, { level: one.Problem !== '' ? 'bad' : one.Holder ? 'ok' : 'busy' }),
          h('div', null, floatingAddressText(one)),
        ),
      ),
    ),
  );
}
