import { h } from 'preact';
import { useState } from 'preact/hooks';
import { signOut } from '../io/session.ts';
import { savedTheme, showTheme } from '../io/theme.ts';
import { canManageUsers, clusterDeniedReason, type SessionInfo } from '../permissions.ts';
import { hashOf, MAIN_PAGES, PAGES, type PageName } from '../route.ts';
import { nextTheme } from '../theme.ts';
import { Icon } from './icons.ts';
import { PasswordForm } from './password.ts';

export const TITLES: Readonly<Record<PageName, string>> = {
  overview: 'Overview',
  services: 'Services',
  stacks: 'Stacks',
  routes: 'Routes',
  tasks: 'Tasks',
  nodes: 'Nodes',
  backups: 'Backups',
  alerts: 'Alerts',
  networks: 'Networks',
  volumes: 'Volumes',
  secrets: 'Secrets',
  containers: 'Containers',
  events: 'Events',
  users: 'Users',
};

type Props = Readonly<{
  page: PageName;
  /** The number of problems to show beside the name of a page. */
  badges: Readonly<Partial<Record<PageName, number>>>;
  session: SessionInfo | undefined;
}>;

const isMain = (page: PageName) => MAIN_PAGES.some((name) => name === page);

/** The navigation bar. It is a sidebar, or on phones a bottom bar whose button "More" shows the other pages. */
export function Navigation({ page, badges, session }: Props) {
  const [theme, setTheme] = useState(savedTheme);
  const [isChanging, setChanging] = useState(false);
  const [isExpanded, setExpanded] = useState(false);
  const changeTheme = () => {
    const next = nextTheme(theme);
    showTheme(next);
    setTheme(next);
  };
  const isAllowed = (name: PageName) => {
    if (name === 'alerts') return session && clusterDeniedReason(session.caller) === undefined;
    return name !== 'users' || (session && canManageUsers(session.caller));
  };
  const link = (name: PageName) =>
    h(
      'a',
      {
        key: name,
        href: hashOf({ page: name }),
        class: isMain(name) ? '' : 'minor',
        title: TITLES[name],
        'aria-current': name === page ? 'page' : undefined,
        onClick: () => setExpanded(false),
      },
      h(Icon, { name }),
      h('span', null, TITLES[name]),
      Boolean(badges[name]) && h('span', { class: 'badge' }, badges[name]),
    );
  return h(
    'nav',
    { class: 'pages', 'aria-label': 'Pages' },
    h(
      'a',
      { class: 'brand', href: hashOf({}) },
      h('img', { src: './web/icon.svg', alt: '' }),
      'Shoal',
    ),
    MAIN_PAGES.map(link),
    h(
      'button',
      {
        class: isMain(page) ? 'opener' : 'opener current',
        'aria-expanded': isExpanded,
        onClick: () => setExpanded(!isExpanded),
      },
      h(Icon, { name: 'more' }),
      'More',
    ),
    h(
      'div',
      { class: isExpanded ? 'more expanded' : 'more' },
      PAGES.filter((name) => !isMain(name) && isAllowed(name)).map(link),
      h(
        'div',
        { class: 'self' },
        session &&
          h(
            'p',
            null,
            h('strong', null, session.caller.name),
            h(
              'small',
              null,
              `${session.caller.name && `${session.caller.role} · `}host ${session.host}`,
            ),
          ),
        h(
          'button',
          { 'aria-label': `Theme: ${theme}`, title: `Theme: ${theme}`, onClick: changeTheme },
          h(Icon, { name: 'theme' }),
        ),
        session?.caller.way === 'session' &&
          h(
            'button',
            {
              'aria-label': 'Change your password',
              title: 'Change your password',
              onClick: () => setChanging(true),
            },
            h(Icon, { name: 'secrets' }),
          ),
        session?.caller.way === 'session' &&
          h(
            'button',
            { 'aria-label': 'Sign out', title: 'Sign out', onClick: () => void signOut() },
            h(Icon, { name: 'leave' }),
          ),
        isChanging &&
          session &&
          h(PasswordForm, { name: session.caller.name, close: () => setChanging(false) }),
      ),
    ),
  );
}
