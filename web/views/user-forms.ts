import { type ComponentChildren, h } from 'preact';
import { useState } from 'preact/hooks';
import type { Caller } from '../../shared/access/caller.ts';
import type { ScopeJson, UserJson } from '../../shared/docker/api/users.ts';
import { linesOf } from '../form-values.ts';
import { addUser, createToken, updateUser } from '../io/users.ts';
import { accessWarnings, storedPermissions } from '../users.ts';
import { Dialog, field } from './dialog.ts';
import { Form, useField } from './form.ts';

const ROLES = {
  viewer: 'Reads services and logs.',
  operator: 'Also deploys and changes services, volumes and secrets.',
  admin: 'Also manages nodes and users, and has root access to the hosts.',
} as const;

const NEW_USER = { Role: 'viewer', Prefixes: [], Labels: [], Hosts: false } as const;

type UserFormProps = Readonly<{
  /** The user to edit, or undefined to add one. */
  user: UserJson | undefined;
  users: readonly UserJson[];
  caller: Caller;
  close: () => void;
  /** Further actions on the user. */
  children?: ComponentChildren;
}>;

export function UserForm({ user, users, caller, close, children }: UserFormProps) {
  const before = storedPermissions(user ?? NEW_USER);
  const [name, password] = [useField(), useField()];
  const [Role, setRole] = useState(before.Role);
  const [Hosts, setHosts] = useState(before.Hosts);
  const { scope, scopeFields } = useScope(before);
  const permissions = storedPermissions({ Role, Hosts, ...scope });
  const setsPassword = password.value !== '';
  const submit = async () => {
    const secret = setsPassword && { Password: password.value };
    if (user === undefined) return await addUser(name.value, { ...permissions, ...secret });
    const isChanged = JSON.stringify(permissions) !== JSON.stringify(before);
    await updateUser(user.Name, { ...(isChanged && permissions), ...secret });
    // The page reads the caller's permissions only when it loads.
    if (caller.way === 'session' && caller.name === user.Name) location.reload();
  };
  const warnings = accessWarnings(
    user ? { kind: 'update', name: user.Name, role: Role, setsPassword } : { kind: 'add' },
    users,
    caller,
  );
  const [title, button] = user ? [`User ${user.Name}`, 'Save'] : ['Add a user', 'Add'];
  return h(
    Form,
    { title, button, warnings, submit, close },
    children,
    !user && field('Name', h('input', { ...name, required: true, autocomplete: 'off' })),
    field(
      'Password',
      h('input', {
        ...password,
        type: 'password',
        autocomplete: 'new-password',
        placeholder: user ? 'unchanged' : 'optional',
      }),
    ),
    h(RoleChoice, { role: Role, setRole }),
    Role !== 'admin' && [
      scopeFields,
      h(
        'label',
        { class: 'check' },
        h('input', { type: 'checkbox', checked: Hosts, onChange: () => setHosts(!Hosts) }),
        'Allow shells, builds and host mounts, which equals root access to the hosts',
      ),
    ],
    user?.ProviderAccount &&
      h(
        'p',
        { class: 'quiet' },
        `Signs in through ${user.ProviderAccount.Issuer}. If its groups set permissions, the next sign-in replaces these.`,
      ),
  );
}

function RoleChoice({
  role,
  setRole,
}: Readonly<{ role: string; setRole: (role: string) => void }>) {
  return h(
    'div',
    { class: 'field', role: 'radiogroup', 'aria-label': 'Role' },
    h('span', null, 'Role'),
    h(
      'div',
      null,
      Object.entries(ROLES).map(([name, about]) =>
        h(
          'label',
          { key: name, class: 'check choice' },
          h('input', {
            type: 'radio',
            name: 'role',
            checked: name === role,
            onChange: () => setRole(name),
          }),
          h('span', null, name, h('small', null, about)),
        ),
      ),
    ),
  );
}

function useScope(initial: ScopeJson): { scope: ScopeJson; scopeFields: ComponentChildren } {
  const prefixes = useField(initial.Prefixes.join('\n'));
  const labels = useField(initial.Labels.join('\n'));
  const area = (binding: object, placeholder: string) =>
    h('textarea', { ...binding, rows: 2, spellcheck: false, autocapitalize: 'off', placeholder });
  return {
    scope: { Prefixes: linesOf(prefixes.value), Labels: linesOf(labels.value) },
    scopeFields: [
      field('Prefixes', area(prefixes, 'shop_, one per line')),
      field('Labels', area(labels, 'team=shop, one per line')),
      h(
        'small',
        null,
        'If set, only objects with one of these name prefixes or labels are accessible.',
      ),
    ],
  };
}

const DAY_MS = 86_400_000;

type TokenFormProps = Readonly<{
  users: readonly UserJson[];
  onCreated: (name: string, secret: string) => void;
  close: () => void;
}>;

export function TokenForm({ users, onCreated, close }: TokenFormProps) {
  const [name, user, role, days] = [useField(), useField(), useField(), useField()];
  const { scope, scopeFields } = useScope(NEW_USER);
  const submit = async () => {
    const request = { User: user.value, Name: name.value, Role: role.value, ...scope };
    onCreated(name.value, await createToken({ ...request, LifeMs: Number(days.value) * DAY_MS }));
  };
  const options = (none: string, values: readonly string[]) =>
    ['', ...values].map((value) => h('option', { key: value, value }, value || none));
  const names = users.map(({ Name }) => Name);
  return h(
    Form,
    { title: 'Create a token', button: 'Create', submit, close },
    field('Name', h('input', { ...name, required: true, placeholder: 'deploy' })),
    field('User', h('select', { ...user, required: true }, options('Select a user', names))),
    field('Role', h('select', role, options('same as user', ['viewer', 'operator']))),
    scopeFields,
    field(
      'Valid for days',
      h('input', { ...days, type: 'number', min: 1, max: 36_500, placeholder: 'no limit' }),
    ),
    h('small', null, 'A token never has more permissions than its user.'),
  );
}

export type Credential = Readonly<{ title: string; secret: string; note: string }>;

/** Shows a new token or sign-in link. The managers store only its digest, so it cannot be shown again. */
export function ShownOnce({
  title,
  secret,
  note,
  close,
}: Credential & Readonly<{ close: () => void }>) {
  const [status, setStatus] = useState('');
  const copy = () =>
    navigator.clipboard.writeText(secret).then(
      () => setStatus('Copied.'),
      () => setStatus('The browser denied access to the clipboard. Select the text and copy it.'),
    );
  return h(
    Dialog,
    // Only the button closes this dialog, because an accidental Escape or click would lose the credential.
    { label: title, kind: 'confirm form', close, canClose: () => false },
    h(
      'form',
      null,
      h('h2', null, title),
      h('code', { class: 'credential' }, secret),
      h('p', null, `Copy it now, because it is shown only once. ${note}`),
      h('p', { class: 'quiet', role: 'status' }, status),
      h(
        'div',
        { class: 'buttons' },
        h('button', { type: 'button', class: 'main', onClick: copy }, 'Copy'),
        h('button', { type: 'button', onClick: close }, 'Done'),
      ),
    ),
  );
}
