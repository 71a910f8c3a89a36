import { scopeText, type UserJson } from '../../shared/docker/api/users.ts';
import { oneArgument, requireArguments, switchOf, UsageError } from '../command-line/arguments.ts';
import { command, type Flags, type Group } from '../command-line/command.ts';
import { SCOPE_FLAGS, scopeBody, timeText } from '../command-line/scope.ts';
import { readToken } from '../files/io/input-file.ts';
import { inform, printLine, printList } from '../output/io/output.ts';

const PERMISSION_FLAGS = {
  ...SCOPE_FLAGS,
  'use-hosts': {
    about:
      'Allow standalone containers, builds and host mounts. This is equivalent to root access on the hosts',
  },
} as const satisfies Flags;
const PASSWORD = {
  'password-file': {
    value: 'FILE',
    about: 'Read the dashboard password from a file, or "-" for standard input',
  },
} as const satisfies Flags;

const path = (name: string) => `/users/${encodeURIComponent(name)}`;

const add = command({
  name: 'add',
  about: 'Add a user',
  takes: 'NAME',
  flags: {
    role: { value: 'ROLE', about: 'Role of the user: viewer (default), operator or admin' },
    ...PERMISSION_FLAGS,
    ...PASSWORD,
  },
  examples: [
    'shoal user add ann --role operator --prefix shop_ --password-file password.txt',
    'shoal user add ci --role operator --label team=shop',
  ],
  async run({ engine, flags, rest }) {
    const name = oneArgument(rest, 'a name');
    const file = flags['password-file'];
    const created = await engine.post<UserJson>('/users/create', {
      Name: name,
      Role: flags.role ?? 'viewer',
      ...scopeBody(flags),
      Hosts: flags['use-hosts'] ?? false,
      ...(file !== undefined && { Password: await readToken(file) }),
    });
    printLine(created.Name);
    if (created.IsFirst === true) {
      inform('access control is now enabled: the name in a client certificate must match a user');
    }
  },
});

const ls = command({
  name: 'ls',
  about: 'List users',
  examples: ['shoal user ls'],
  async run({ engine, flags }) {
    const users = await engine.get<readonly UserJson[]>('/users');
    printList(flags, users, {
      headings: ['NAME', 'ROLE', 'SCOPE', 'HOSTS', 'TOKENS'],
      rows: users.map((user) => [
        user.Name,
        user.Role,
        scopeText(user),
        user.Hosts ? 'yes' : 'no',
        String(user.Tokens),
      ]),
    });
  },
});

const rm = command({
  name: 'rm',
  about: 'Remove one or more users, and revoke their tokens and sessions',
  takes: 'NAME...',
  examples: ['shoal user rm ann'],
  async run({ engine, rest }) {
    for (const name of requireArguments(rest, 'a user name')) {
      await engine.remove(path(name));
      printLine(name);
    }
  },
});

const role = command({
  name: 'role',
  about:
    "Change a user's role, scope or hosts permission. The scope is the set of objects that the user can access. It stays the same unless --prefix, --label or --unscoped replaces it, or the user becomes an admin",
  takes: 'NAME ROLE',
  flags: {
    ...PERMISSION_FLAGS,
    'no-use-hosts': { about: 'Revoke the permission that --use-hosts grants' },
    unscoped: { about: "Remove the user's scope, which allows access to all objects" },
  },
  examples: ['shoal user role ann operator --prefix shop_', 'shoal user role ann admin'],
  async run({ engine, flags, rest }) {
    const [name, wanted, ...more] = rest;
    if (name === undefined || wanted === undefined || more.length > 0) {
      throw new UsageError('this command requires exactly two arguments: a user name and a role');
    }
    const hasScope = (flags.prefix ?? flags.label) !== undefined;
    if (hasScope && flags.unscoped)
      throw new UsageError('--unscoped cannot be combined with --prefix or --label');
    const users = await engine.get<readonly UserJson[]>('/users');
    const before = users.find(({ Name, ID }) => Name === name || ID === name);
    if (before === undefined) throw new Error(`user ${name} not found: see "shoal user ls"`);
    // An admin has the hosts permission only through the role.
    const hadHosts = before.Hosts && before.Role !== 'admin';
    const hosts = switchOf(flags, 'use-hosts');
    if (hosts === undefined && hadHosts && wanted === 'viewer' && before.Role !== 'viewer')
      throw new UsageError(
        `${name} has the hosts permission, which gives even a viewer root access to the hosts: add --no-use-hosts or --use-hosts`,
      );
    const replacesScope = hasScope || flags.unscoped || wanted === 'admin';
    await engine.post(`${path(name)}/update`, {
      Role: wanted,
      ...(replacesScope ? scopeBody(flags) : { Prefixes: before.Prefixes, Labels: before.Labels }),
      Hosts: hosts ?? hadHosts,
    });
    printLine(name);
  },
});

const password = command({
  name: 'password',
  about: "Set the dashboard password of a user, and revoke the user's sessions",
  takes: 'NAME',
  flags: PASSWORD,
  examples: ['shoal user password ann --password-file password.txt'],
  async run({ engine, flags, rest }) {
    const name = oneArgument(rest, 'a name');
    const file = flags['password-file'];
    if (file === undefined)
      throw new UsageError(
        '--password-file is required: specify a file, or "-" for standard input',
      );
    await engine.post(`${path(name)}/update`, { Password: await readToken(file) });
    printLine(name);
  },
});

const link = command({
  name: 'link',
  about:
    'Print a secret that lets a user sign in to the dashboard once, at https://MANAGER:2378/#link=SECRET. The secret is valid for 10 minutes',
  takes: 'NAME',
  examples: ['shoal user link ann'],
  async run({ engine, rest }) {
    const created = await engine.post<{ Secret: string; ExpiresAt: string }>(
      `${path(oneArgument(rest, 'a name'))}/link`,
    );
    printLine(created.Secret);
    inform(`this secret can be used once, until ${timeText(created.ExpiresAt)}`);
  },
});

const unbind = command({
  name: 'unbind',
  about: 'Unbind users from their OpenID Connect accounts, and revoke their sessions',
  takes: 'NAME...',
  examples: ['shoal user unbind ann@example.org'],
  async run({ engine, rest }) {
    for (const name of requireArguments(rest, 'a user name')) {
      await engine.post(`${path(name)}/unbind`);
      printLine(name);
    }
  },
});

export const user: Group = {
  name: 'user',
  about: 'Manage users and their permissions (managers only)',
  commands: [add, ls, rm, role, password, link, unbind],
};
