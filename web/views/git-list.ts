import { h } from 'preact';
import { useState } from 'preact/hooks';
import type { GitSourceJson } from '../../shared/docker/api/git.ts';
import { sourceSummary } from '../../shared/git/text.ts';
import { sourceLevel } from '../git.ts';
import { clusterDeniedReason } from '../permissions.ts';
import { lazy } from './lazy.ts';
import { matches } from './overview.ts';
import { ActionButton, Panel, StatusDot, type ViewContext } from './parts.ts';
import { Stacks } from './tables.ts';
import { outdatedText, usePolled } from './use-polled.ts';

const FollowForm = lazy(async () => (await import('./git-follow.ts')).FollowForm);

/** The page of the stacks. Followed branches have their own list, because their stacks may have no service yet. */
export function StacksPage({ shared }: Readonly<{ shared: ViewContext }>) {
  const { session, navigate, query } = shared;
  const polled = usePolled<readonly GitSourceJson[]>('git');
  const [isFollowing, setFollowing] = useState(false);
  const sources = polled.last ?? [];
  const open = (id: string) => navigate({ kind: 'git', id, tab: '' });
  const draw = (source: GitSourceJson) => {
    const { Stack, Settings } = source;
    return h(
      'li',
      { key: Stack },
      h(StatusDot, { level: sourceLevel(source) }),
      h(
        'div',
        null,
        h('b', null, Stack),
        h('span', { class: 'quiet' }, ` ${Settings.URL} · ${Settings.Branch}`),
        h('p', null, sourceSummary(source)),
      ),
      h(ActionButton, { label: 'Open', onClick: () => open(Stack) }),
    );
  };
  const aside = h(ActionButton, {
    label: 'Follow a repository…',
    deniedReason: clusterDeniedReason(session.caller),
    onClick: () => setFollowing(true),
  });
  return h(
    'div',
    { class: 'stacks-page' },
    sources.length > 0 &&
      h(
        Panel,
        { name: 'problems', title: 'Followed branches', count: sources.length },
        polled.problem !== '' && h('p', { class: 'problem', role: 'alert' }, outdatedText(polled)),
        h(
          'ul',
          null,
          sources.filter(({ Stack, Settings }) => matches(query, Stack, Settings.URL)).map(draw),
        ),
      ),
    h(Stacks, { shared, aside }),
    isFollowing &&
      h(FollowForm, {
        sources,
        onFollowed: open,
        close: () => setFollowing(false),
      }),
  );
}
