import type { Caller } from '../shared/access/caller.ts';
import type { PermissionsJson, UserJson } from '../shared/docker/api/users.ts';

export type UserChange =
  | Readonly<{ kind: 'add' }>
  | Readonly<{ kind: 'update'; name: string; role: string; setsPassword: boolean }>
  | Readonly<{ kind: 'remove' | 'unbind'; name: string }>;

/** Returns a sentence for each way in which a change can lock out the caller or others, or opens the cluster. */
export function accessWarnings(
  change: UserChange,
  users: readonly Pick<UserJson, 'Name' | 'Role'>[],
  caller: Pick<Caller, 'name' | 'way'>,
): string[] {
  if (change.kind === 'add') {
    return users.length > 0
      ? []
      : [
          'The first user enables access control. A client certificate is then rejected unless its name matches a user.',
        ];
  }
  // The caller on the socket is named root, but is not the user of that name.
  const isSelf = caller.way !== 'socket' && caller.name === change.name;
  const isRemoval = change.kind === 'remove';
  const isDemotion = change.kind === 'update' && change.role !== 'admin';
  const admins = users.filter(({ Role }) => Role === 'admin');
  const isLastAdmin = admins.length === 1 && admins[0]?.Name === change.name;
  const endsSessions = change.kind === 'update' ? change.setsPassword : !isRemoval;
  return [
    isSelf &&
      isRemoval &&
      'This is your own user. You will be signed out and cannot sign in again.',
    isSelf && isDemotion && 'This is your own user. You will not be able to undo this change.',
    isSelf && endsSessions && 'You will be signed out.',
    isLastAdmin &&
      (isRemoval || isDemotion) &&
      `${change.name} is the last administrator. Afterwards, you can manage users only with "shoal user" on a manager or over SSH.`,
    isRemoval &&
      users.length === 1 &&
      'Without users, every trusted client certificate has the admin role.',
  ].filter((warning) => warning !== false);
}

/** Returns the permissions to store. An admin has no scope, and has host access only through the role. */
export function storedPermissions({
  Role,
  Prefixes,
  Labels,
  Hosts,
}: PermissionsJson): PermissionsJson {
  return Role === 'admin'
    ? { Role, Prefixes: [], Labels: [], Hosts: false }
    : { Role, Prefixes, Labels, Hosts };
}
