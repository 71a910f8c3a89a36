import { h } from 'preact';
import { useState } from 'preact/hooks';
import { scopeText, type TokenJson, type UserJson } from '../../shared/docker/api/users.ts';
import type { Action } from '../actions.ts';
import { createSignInSecret, removeUser, revokeToken, unbindUser } from '../io/users.ts';
import { canManageUsers } from '../permissions.ts';
import { List } from './list.ts';
import { matches } from './overview.ts';
import { ActionButton, Panel, type ViewContext } from './parts.ts';
import { emptyText } from './tables.ts';
import { outdatedText, usePolled } from './use-polled.ts';
import { type Credential, ShownOnce, TokenForm, UserForm } from './user-forms.ts';

type Props = Readonly<{ shared: ViewContext }>;
type OpenForm = Readonly<{ kind: 'user'; user?: UserJson }> | Readonly<{ kind: 'token' }>;

/** The page of the cluster's users and their API tokens. */
export function Users({ shared }: Props) {
  return canManageUsers(shared.session.caller)
    ? h(UsersAndTokens, { shared })
    : h('p', { class: 'empty' }, 'Managing users and tokens requires the admin role.');
}

function UsersAndTokens({ shared }: Props) {
  const { session, query, confirm } = shared;
  const { caller } = session;
  const polledUsers = usePolled<UserJson[]>('users');
  const polledTokens = usePolled<TokenJson[]>('tokens');
  const problem = outdatedText(polledUsers) || outdatedText(polledTokens);
  const [form, setForm] = useState<OpenForm>();
  const [credential, setCredential] = useState<Credential>();
  const alert = problem !== '' && h('p', { class: 'problem', role: 'alert' }, problem);
  const [users, tokens] = [polledUsers.last, polledTokens.last];
  if (users === undefined || tokens === undefined) return alert || null;
  const close = () => setForm(undefined);
  const onCreated = (name: string, secret: string) =>
    setCredential({ title: `Token ${name}`, secret, note: 'Anyone who has it can use the API.' });
  const actionButton = (label: string, action: Action) => {
    const onClick = () => {
      close();
      confirm(action);
    };
    return h('button', { type: 'button', class: action.isDanger ? 'danger' : '', onClick }, label);
  };
  const userActions = ({ Name, ProviderAccount }: UserJson) =>
    h(
      'div',
      { class: 'buttons actions' },
      actionButton('Sign-in link…', signInLink(Name, caller.way === 'session', setCredential)),
      ProviderAccount && actionButton('Unbind…', unbindUser(Name, users, caller)),
      actionButton('Remove…', removeUser(Name, users, caller)),
    );
  return h(
    'div',
    { class: 'accounts' },
    alert,
    h(
      Panel,
      {
        name: 'page',
        title: 'Users',
        count: users.length,
        aside: h(ActionButton, { label: 'Add a user', onClick: () => setForm({ kind: 'user' }) }),
      },
      h(List<UserJson>, {
        label: 'users',
        items: users.filter((user) => matches(query, user.Name, user.Role, scopeText(user))),
        rowHeight: 52,
        keyOf: ({ Name }) => Name,
        open: (user) => setForm({ kind: 'user', user }),
        empty: emptyText(query, 'No users.'),
        draw: drawUser,
      }),
    ),
    h(
      Panel,
      {
        name: 'page',
        title: 'API tokens',
        count: tokens.length,
        aside: h(ActionButton, {
          label: 'New token',
          deniedReason: users.length === 0 ? 'Add a user first' : undefined,
          onClick: () => setForm({ kind: 'token' }),
        }),
      },
      h(List<TokenJson>, {
        label: 'tokens',
        items: tokens.filter(({ Name, User }) => matches(query, Name, User)),
        rowHeight: 52,
        keyOf: ({ ID }) => ID,
        empty: emptyText(query, 'No tokens.'),
        draw: (token) => drawToken(token, () => confirm(revokeToken(token))),
      }),
    ),
    form?.kind === 'user' &&
      h(UserForm, { user: form.user, users, caller, close }, form.user && userActions(form.user)),
    form?.kind === 'token' && h(TokenForm, { users, onCreated, close }),
    credential && h(ShownOnce, { ...credential, close: () => setCredential(undefined) }),
  );
}

/** `isOnManager` is false for `shoal dashboard`, whose address is useless to other users. */
function signInLink(name: string, isOnManager: boolean, show: (link: Credential) => void): Action {
  const title = `Sign-in link for ${name}`;
  const note = 'It works once, within 10 minutes.';
  return {
    title,
    effect: () => `Anyone who has the link can sign in as ${name} without a password. ${note}`,
    button: 'Create',
    run: async () => {
      const origin = isOnManager ? location.origin : 'https://MANAGER:2378';
      show({ title, secret: `${origin}/#link=${await createSignInSecret(name)}`, note });
    },
  };
}

function drawUser(user: UserJson) {
  const { Name, Role, Hosts, ProviderAccount } = user;
  const facts = [
    `scope: ${scopeText(user)}`,
    Hosts && 'host access',
    ProviderAccount && 'single sign-on',
  ];
  return h('div', { class: 'cells account' }, nameAndFacts(Name, facts), h('span', null, Role));
}

function drawToken(token: TokenJson, revoke: () => void) {
  const { Name, User, Role, ExpiresAt } = token;
  const verb = Date.parse(ExpiresAt ?? '') < Date.now() ? 'expired' : 'expires';
  const isScoped = token.Prefixes.length + token.Labels.length > 0;
  const facts = [
    User,
    ExpiresAt === null ? 'never expires' : `${verb} ${ExpiresAt.slice(0, 10)}`,
    Role !== '' && `at most ${Role}`,
    isScoped && `scope: ${scopeText(token)}`,
  ];
  return h(
    'div',
    { class: 'cells account' },
    nameAndFacts(Name, facts),
    h('span', { class: 'act' }, h(ActionButton, { label: 'Revoke…', onClick: revoke })),
  );
}

function nameAndFacts(name: string, facts: readonly (string | false | null | undefined)[]) {
  const text = facts.filter(Boolean).join(' · ');
  return h(
    'span',
    { class: 'two' },
    h('span', { class: 'name' }, name),
    h('span', { class: 'quiet', title: text }, text),
  );
}
