import { h } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { findReachableManager, movedFrom, moveTo } from '../io/managers.ts';
import type { OtherManager } from '../permissions.ts';

type Props = Readonly<{
  problem: string;
  others: readonly OtherManager[];
  /** Whether the page shows any data, even if it is stale. */
  hasShown: boolean;
  /** Whether the page shows what the host observes without a leader. */
  isLeaderless: boolean;
}>;

/** Shows a banner while the data is stale, and fails over to another manager if this one stays unreachable. */
export function LostManager({ problem, others, hasShown, isLeaderless }: Props) {
  const [from, setFrom] = useState(movedFrom);
  const isLost = problem !== '';
  useEffect(() => {
    if (!isLost || others.length === 0) return;
    const stop = new AbortController();
    findReachableManager(others, stop.signal).then(
      (other) => other && moveTo(other),
      () => undefined, // The manager that serves this page is reachable again.
    );
    return () => stop.abort();
  }, [isLost, others]);
  if (isLost) {
    const what = others.length === 0 ? 'Retrying…' : 'Retrying, and checking the other managers…';
    const heading = hasShown ? 'Data may be outdated. ' : 'No data. ';
    return h(
      'p',
      { class: 'banner', role: 'alert' },
      h('strong', null, isLeaderless ? 'No leader. ' : heading),
      `${problem}. ${what}`,
      others.map(({ url }) => h('a', { key: url, href: url + location.hash }, new URL(url).host)),
    );
  }
  if (from === '') return null;
  return h(
    'p',
    { class: 'banner moved', role: 'status' },
    `${from} did not respond. You are now connected to ${location.host}.`,
    h('button', { onClick: () => setFrom('') }, 'Dismiss'),
  );
}
