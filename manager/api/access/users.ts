import { parseRole } from '../../../shared/access/roles.ts';
import { isShoalError, ShoalError } from '../../../shared/errors.ts';
import type { CreateUserRequest, UpdateUserRequest } from '../../../shared/gen/shoal/v1/access.ts';
import { type AccessLimit, type User, UserSpec } from '../../../shared/gen/shoal/v1/objects.ts';
import { newId } from '../../../shared/ids.ts';
import { invalid, notFound, precondition } from '../../model/errors.ts';
import { createAction, removeAction, updateAction } from '../../store/tables.ts';
import type { ReadView } from '../../store/types.ts';
import type { AccessDeps } from './deps.ts';

/** Maximum number of users. The user list is sent to every node, and every token of every user is a stored object. */
const MAX_USERS = 1_000;
const MIN_PASSWORD_LENGTH = 8;
/** Maximum password length. A longer password adds hashing cost but no useful strength. */
const MAX_PASSWORD_LENGTH = 1_024;
const MAX_TERMS = 100;
const MAX_TERM_LENGTH = 256;

export async function createUser(
  { store, writer, random, secrets }: AccessDeps,
  { spec: given, password }: CreateUserRequest,
  signal?: AbortSignal,
): Promise<User> {
  const spec = checkedSpec(given);
  checkName(spec.name);
  if (password !== '') checkPassword(password);
  if (store.count('user') >= MAX_USERS) {
    throw precondition(
      `the cluster has reached the limit of ${MAX_USERS} users: remove unused users`,
    );
  }
  if (store.byName('user', spec.name) !== undefined) throw alreadyExists(spec.name);
  const passwordHash = password === '' ? '' : await secrets.hashPassword(password);
  const user: User = { id: newId(random), meta: undefined, spec, passwordHash };
  await writer.write([createAction('user', user)], signal).catch((error: unknown) => {
    throw isShoalError(error, 'already-exists') ? alreadyExists(spec.name) : error;
  });
  return redactUser(store.get('user', user.id) ?? user);
}

/**
 * Updates a user. Setting a password or unbinding the OpenID Connect account ends the user's sessions, because someone
 * else could hold them.
 */
export async function updateUser(
  { store, writer, secrets }: AccessDeps,
  { user: reference, spec: given, password, unbind }: UpdateUserRequest,
  signal?: AbortSignal,
): Promise<User> {
  const stored = findUser(store, reference);
  const spec = given === undefined ? stored.spec : checkedSpec(given);
  if (spec?.name !== stored.spec?.name) {
    throw invalid('users cannot be renamed: add a new user, and remove the old one');
  }
  if (password !== undefined && password !== '') checkPassword(password);
  const passwordHash =
    password === undefined
      ? stored.passwordHash
      : password === ''
        ? ''
        : await secrets.hashPassword(password);
  const providerAccount = unbind ? undefined : stored.providerAccount;
  const ended =
    password === undefined && !unbind ? [] : credentialsOf(store, stored.id, ['session', 'link']);
  await writer.write(
    [
      updateAction('user', { ...stored, spec, passwordHash, providerAccount }),
      ...ended.map(({ id }) => removeAction('credential', id)),
    ],
    signal,
  );
  return redactUser(findUser(store, stored.id));
}

/** Removes a user and all of their credentials. */
export async function removeUser(
  { store, writer }: AccessDeps,
  reference: string,
  signal?: AbortSignal,
): Promise<void> {
  const { id } = findUser(store, reference);
  const owned = credentialsOf(store, id, ['token', 'session', 'link']);
  await writer.write(
    [
      ...owned.map((credential) => removeAction('credential', credential.id)),
      removeAction('user', id),
    ],
    signal,
  );
}

/** Finds a user by name, or else by ID. Throws ShoalError `not-found`. */
export function findUser(view: ReadView, reference: string): User {
  const found = view.byName('user', reference) ?? view.get('user', reference);
  if (found === undefined) throw notFound('user', reference);
  return found;
}

export function credentialsOf(view: ReadView, userId: string, kinds: readonly string[]) {
  return [...view.all('credential')]
    .filter((credential) => credential.userId === userId && kinds.includes(credential.kind))
    .sort((a, b) => (a.id < b.id ? -1 : 1));
}

/** Returns the user without the password hash, so that it can be sent to clients. */
export function redactUser(user: User): User {
  return { ...user, passwordHash: '' };
}

export function checkedLimit(limit: AccessLimit | undefined): AccessLimit | undefined {
  const clean = (terms: readonly string[] = []) => [...new Set(terms.map((term) => term.trim()))];
  const [prefixes, labels] = [clean(limit?.prefixes), clean(limit?.labels)];
  const terms = [...prefixes, ...labels];
  if (terms.length === 0) return undefined;
  // An empty prefix would match every name, which is the opposite of a restriction.
  if (terms.some((term) => term === '' || term.startsWith('='))) {
    throw invalid(
      'a scope cannot contain an empty prefix or label: omit the scope to grant access to the whole cluster',
    );
  }
  if (terms.length > MAX_TERMS || terms.some((term) => term.length > MAX_TERM_LENGTH)) {
    throw invalid(
      `a scope can have at most ${MAX_TERMS} prefixes and labels, each at most ${MAX_TERM_LENGTH} characters long`,
    );
  }
  return { prefixes, labels };
}

/** Validates and normalizes a user spec. Throws ShoalError `invalid-argument`. */
export function checkedSpec(given: UserSpec | undefined): UserSpec {
  const spec = given ?? UserSpec.fromPartial({});
  const role = parseRole(spec.role);
  const limit = checkedLimit(spec.limit);
  if (role === 'admin' && limit !== undefined) {
    throw invalid(
      'an admin cannot have a scope, because nodes and users are cluster-wide: use the operator role',
    );
  }
  return { name: spec.name, role, limit, mayUseHosts: role !== 'admin' && spec.mayUseHosts };
}

function checkName(name: string): void {
  // Allow the characters of certificate names and of the email addresses that identity providers send.
  if (/^[A-Za-z0-9][A-Za-z0-9_.@+-]{0,127}$/.test(name)) return;
  throw invalid(
    `invalid user name ${JSON.stringify(name)}: use up to 128 letters, digits and . _ @ + -, starting with a letter or digit`,
  );
}

function checkPassword(password: string): void {
  if (password.length >= MIN_PASSWORD_LENGTH && password.length <= MAX_PASSWORD_LENGTH) return;
  throw invalid(
    `invalid password length: use ${MIN_PASSWORD_LENGTH} to ${MAX_PASSWORD_LENGTH} characters`,
  );
}

function alreadyExists(name: string): ShoalError {
  return new ShoalError('already-exists', `user ${name} already exists`);
}
