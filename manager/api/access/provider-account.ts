import { ShoalError } from '../../../shared/errors.ts';
import type { ProviderAccount, User } from '../../../shared/gen/shoal/v1/objects.ts';
import type { StoreAction } from '../../../shared/gen/shoal/v1/store.ts';
import { sameValue } from '../../../shared/model/equal.ts';
import { updateAction } from '../../store/tables.ts';
import type { ReadView } from '../../store/types.ts';

/** Returns the user that is bound to the OpenID Connect account, if there is one. */
export function userBoundTo(view: ReadView, account: ProviderAccount): User | undefined {
  return [...view.all('user')].find((user) => sameValue(user.providerAccount, account));
}

/**
 * Returns the user that an account signs in as: the user that is bound to it, or else the user with the claimed name.
 * Throws ShoalError `unauthenticated` if that name is bound to another account.
 */
export function userOfAccount(
  view: ReadView,
  account: ProviderAccount,
  name: string,
): User | undefined {
  const bound = userBoundTo(view, account);
  if (bound !== undefined) return bound;
  const named = view.byName('user', name);
  if (named?.providerAccount === undefined) return named;
  throw new ShoalError(
    'unauthenticated',
    `user ${name} is bound to another account of the identity provider: an administrator can run "shoal user unbind ${name}"`,
  );
}

/** Returns the actions that bind an unbound user to the OpenID Connect account. */
export function bindActions(user: User, account: ProviderAccount): StoreAction[] {
  if (user.providerAccount !== undefined) return [];
  return [updateAction('user', { ...user, providerAccount: account })];
}
