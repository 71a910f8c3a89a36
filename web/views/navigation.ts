import { h } from 'preact';
import { useState } from 'preact/hooks';
import { signOut } from '../io/session.ts';
import { savedTheme, showTheme } from '../io/theme.ts';
import { hashOf, PAGES, type PageName } from '../place.ts';
import type { Visit } from '../rights.ts';
import { nextTheme } from '../theme.ts';
import { Icon } from './icons.ts';
import { PasswordForm } from './password.ts';

export const TITLES: Readonly<Record<PageName, string>> = {
  overview: 'Overview',
  services: 'Services',
  stacks: 'Stacks',
  tasks: 'Tasks',
  nodes: 'Nodes',
  networks: 'Networks',
  volumes: 'Volumes',
  secrets: 'Secrets',
  containers: 'Containers',
  events: 'Events',
};

type Props = Readonly<{ page: PageName; troubled: number; visit: Visit | undefined }>;

/** The navigation bar. It is a sidebar, or a bottom bar on phones. */
export function Navigation({ page, troubled, visit }: Props) {
  const [theme, setTheme] = useState(savedTheme);
  const [isChanging, setChanging] = useState(false);
  const changeTheme = () => {
    const next = nextTheme(theme);
    showTheme(next);
    setTheme(next);
  };
  return h(
    'nav',
    { class: 'pages', 'aria-label': 'Pages' },
    h(
      'a',
      { class: 'brand', href: hashOf({}) },
      h('img', { src: './web/icon.svg', alt: '' }),
      'Shoal',
    ),
    PAGES.map((name) =>
      h(
        'a',
        {
          key: name,
          href: hashOf({ page: name }),
          'aria-current': name === page ? 'page' : undefined,
        },
        h(Icon, { name }),
        h('span', null, TITLES[name]),
        name === 'services' && troubled > 0 && h('span', { class: 'badge' }, troubled),
      ),
    ),
    h(
      'div',
      { class: 'self' },
      visit &&
        h(
          'p',
          null,
          h('strong', null, visit.caller.name),
          h('small', null, `${visit.caller.role} · host ${visit.host}`),
        ),
      h(
        'button',
        { 'aria-label': `Theme: ${theme}`, title: `Theme: ${theme}`, onClick: changeTheme },
        h(Icon, { name: 'theme' }),
      ),
      visit?.caller.way === 'session' &&
        h(
          'button',
          {
            'aria-label': 'Change your password',
            title: 'Change your password',
            onClick: () => setChanging(true),
          },
          h(Icon, { name: 'secrets' }),
        ),
      visit?.caller.way === 'session' &&
        h(
          'button',
          { 'aria-label': 'Sign out', title: 'Sign out', onClick: () => void signOut() },
          h(Icon, { name: 'leave' }),
        ),
      isChanging &&
        visit &&
        h(PasswordForm, { name: visit.caller.name, close: () => setChanging(false) }),
    ),
  );
}
