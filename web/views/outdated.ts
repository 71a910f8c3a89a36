import { createContext, h } from 'preact';
import { useContext } from 'preact/hooks';

/** Provides the reason why the cluster's data is stale, or an empty string if it is current. */
export const OutdatedReason = createContext('');

/** Repeats the banner about outdated data in a dialog, which covers the banner of the page. */
export function OutdatedNotice() {
  const reason = useContext(OutdatedReason);
  if (reason === '') return null;
  return h(
    'p',
    { class: 'problem', role: 'alert' },
    h('strong', null, 'Data may be outdated. '),
    `${reason}. Retrying…`,
  );
}
