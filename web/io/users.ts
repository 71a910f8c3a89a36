import type { Caller } from '../../shared/access/caller.ts';
import type {
  PermissionsJson,
  ScopeJson,
  TokenJson,
  UserJson,
} from '../../shared/docker/api/users.ts';
import type { Action } from '../actions.ts';
import { accessWarnings } from '../users.ts';
import { post, remove } from './api.ts';

/** Omitted permissions and an omitted password stay unchanged in an update. */
type UserRequest = Partial<PermissionsJson> & Readonly<{ Password?: string }>;

export async function addUser(Name: string, request: UserRequest): Promise<void> {
  await post('users/create', { Name, ...request });
}

// A user name contains only characters that are valid in a URL path, and the dashboard's server accepts no escapes.
export async function updateUser(name: string, request: UserRequest): Promise<void> {
  await post(`users/${name}/update`, request);
}

export async function createSignInSecret(name: string): Promise<string> {
  return (await post<{ Secret: string }>(`users/${name}/link`, {})).Secret;
}

export async function createToken(
  request: ScopeJson & Readonly<{ User: string; Name: string; Role: string; LifeMs: number }>,
): Promise<string> {
  return (await post<{ Secret: string }>('tokens/create', request)).Secret;
}

export function removeUser(name: string, users: readonly UserJson[], caller: Caller): Action {
  return {
    title: `Remove ${name}`,
    effect: () => 'Removes the user, and revokes all of their tokens and sessions.',
    warnings: accessWarnings({ kind: 'remove', name }, users, caller),
    button: 'Remove',
    isDanger: true,
    run: () => remove(`users/${name}`),
  };
}

export function unbindUser(name: string, users: readonly UserJson[], caller: Caller): Action {
  return {
    title: `Unbind ${name}`,
    effect: () =>
      "Ends the user's sessions. The next account that signs in with this name through single sign-on becomes this user.",
    warnings: accessWarnings({ kind: 'unbind', name }, users, caller),
    button: 'Unbind',
    run: () => post(`users/${name}/unbind`, {}),
  };
}

export function revokeToken({ ID, Name, User }: TokenJson): Action {
  return {
    title: `Revoke ${Name}`,
    effect: () => `Every client that uses this token of ${User} loses access immediately.`,
    button: 'Revoke',
    isDanger: true,
    run: () => remove(`tokens/${ID}`),
  };
}
