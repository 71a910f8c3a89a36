import { withPinnedRoot } from '../../../shared/access/api-token.ts';
import type { Caller } from '../../../shared/access/caller.ts';
import { parseRole } from '../../../shared/access/roles.ts';
import type {
  CreateCredentialRequest,
  NewCredential,
} from '../../../shared/gen/shoal/v1/access.ts';
import { Credential, type User } from '../../../shared/gen/shoal/v1/objects.ts';
import type { StoreAction } from '../../../shared/gen/shoal/v1/store.ts';
import { isId, newId } from '../../../shared/ids.ts';
import { newJoinSecret, sameSecret } from '../../../shared/pki/join-token.ts';
import { invalid, notFound, precondition } from '../../model/errors.ts';
import { createAction, removeAction } from '../../store/tables.ts';
import type { ReadView } from '../../store/types.ts';
import { callerBy, identityOf, isExpired } from './callers.ts';
import type { AccessDeps } from './deps.ts';
import { checkedLimit, credentialsOf, findUser } from './users.ts';

/** A `token` authenticates a program, a `session` authenticates a browser, and a `link` starts one session. */
export type CredentialKind = 'token' | 'session' | 'link';

/**
 * Maximum number of credentials per user. A new session or link evicts the oldest one. Tokens are never evicted,
 * because they may be in use.
 */
const MAX_PER_USER: Readonly<Record<CredentialKind, number>> = { token: 100, session: 20, link: 5 };
const MINUTE_MS = 60_000;
const LINK_TTL_MS = 10 * MINUTE_MS;
const MAX_LINK_TTL_MS = 24 * 60 * MINUTE_MS;
export const SESSION_TTL_MS = 12 * 60 * MINUTE_MS;

/** Creates a token or sign-in link. Its secret is returned only here and cannot be retrieved later. */
export async function createCredential(
  deps: AccessDeps,
  request: CreateCredentialRequest,
  signal?: AbortSignal,
): Promise<NewCredential> {
  const { store, clock } = deps;
  const { kind, name, lifeMs, role } = request;
  if (kind !== 'token' && kind !== 'link')
    throw invalid('invalid credential kind: expected token or link');
  const user = findUser(store, request.user);
  if (lifeMs < 0) throw invalid('the expiry duration cannot be negative');
  if (kind === 'link' && lifeMs > MAX_LINK_TTL_MS)
    throw invalid('a sign-in link cannot be valid for more than 24 hours');
  const isTaken = (other: Credential) => other.name === name;
  if (kind === 'token') {
    if (!/^[\w.@+-]{1,64}$/.test(name)) {
      throw invalid('invalid token name: use 1 to 64 letters, digits and . _ @ + -');
    }
    if (credentialsOf(store, user.id, ['token']).some(isTaken)) {
      throw precondition(
        `user ${user.spec?.name} already has a token named ${name}: remove it first`,
      );
    }
  }
  const ttlMs = lifeMs || (kind === 'link' ? LINK_TTL_MS : 0);
  const limit = checkedLimit(request.limit);
  const { credential, secret } = newCredential(deps, user, {
    kind,
    name,
    role: role === '' ? '' : parseRole(role),
    limit,
    expiresAtMs: ttlMs === 0 ? 0 : clock.now() + ttlMs,
  });
  const actions = [...evictCredentials(deps, user, kind), createAction('credential', credential)];
  await deps.writer.write(actions, signal);
  return { id: credential.id, secret, expiresAtMs: credential.expiresAtMs, identity: undefined };
}

/**
 * Prepares a new session. The caller writes the returned actions together with any related changes, such as removing a
 * used link.
 */
export function createSession(deps: AccessDeps, user: User) {
  const expiresAtMs = deps.clock.now() + SESSION_TTL_MS;
  const { credential, secret } = newCredential(deps, user, { kind: 'session', expiresAtMs });
  const actions: StoreAction[] = [
    ...evictCredentials(deps, user, 'session'),
    createAction('credential', credential),
  ];
  const answer = (caller: Caller): NewCredential => ({
    id: credential.id,
    secret,
    expiresAtMs,
    identity: identityOf(caller),
  });
  return { credential, actions, answer };
}

/** Returns the credential with this secret, or undefined if there is none or it has expired. */
export function findSecret(
  { store, clock, secrets }: Pick<AccessDeps, 'store' | 'clock' | 'secrets'>,
  kind: CredentialKind,
  text: string,
): Credential | undefined {
  const id = idIn(kind, text);
  const found = id === undefined ? undefined : store.get('credential', id);
  if (found?.kind !== kind || isExpired(found, clock.now())) return undefined;
  return sameSecret(hex(secrets.digest(text)), hex(found.digest)) ? found : undefined;
}

/** Returns the caller for a token or session secret. Throws ShoalError `unauthenticated`. */
export function callerWithSecret(
  deps: Pick<AccessDeps, 'store' | 'clock' | 'secrets'>,
  way: 'token' | 'session',
  text: string,
): Caller {
  const now = deps.clock.now();
  return callerBy(deps.store, findSecret(deps, way, text), way, '', now);
}

/** Removes a credential by ID, or a token by name if the name is unique. */
export async function removeCredential(
  { store, writer }: AccessDeps,
  reference: string,
  signal?: AbortSignal,
): Promise<Credential> {
  const found = findToken(store, reference);
  await writer.write([removeAction('credential', found.id)], signal);
  return found;
}

export function findToken(view: ReadView, reference: string): Credential {
  const byId = isId(reference) ? view.get('credential', reference) : undefined;
  if (byId !== undefined) return byId;
  const named = [...view.all('credential')].filter(
    ({ kind, name }) => kind === 'token' && name === reference,
  );
  const [first, second] = named;
  if (first === undefined) throw notFound('token', reference);
  if (second !== undefined) {
    throw invalid(
      `multiple users have a token named ${reference}: use the token ID from "shoal token ls"`,
    );
  }
  return first;
}

/** Returns the credential without its digest, so that it can be sent to clients. */
export function redactCredential(credential: Credential): Credential {
  return { ...credential, digest: Buffer.alloc(0) };
}

/** Creates a credential and its secret. The secret contains the credential's ID, which allows a direct lookup. */
function newCredential(
  { store, random, secrets, rootDigest }: AccessDeps,
  user: User,
  rest: Partial<Credential> & Readonly<{ kind: CredentialKind }>,
): { credential: Credential; secret: string } {
  const id = newId(random);
  const unpinned = `shoal-${rest.kind}-${id}-${newJoinSecret(random)}`;
  // During a rotation this is the old root, because every manager's certificate still has a chain to it.
  const root = rest.kind === 'token' ? store.cluster()?.rootCa : undefined;
  const secret = root ? withPinnedRoot(unpinned, rootDigest(root.certificatePem)) : unpinned;
  const digest = Buffer.from(secrets.digest(secret));
  const credential = { ...Credential.fromPartial({}), ...rest, id, userId: user.id, digest };
  return { credential, secret };
}

function idIn(kind: CredentialKind, text: string): string | undefined {
  const [program, found, id, secret, ...more] = text.split('-');
  const isWhole = program === 'shoal' && found === kind && secret !== undefined;
  return isWhole && more.length === 0 ? id : undefined;
}

/**
 * Returns actions that remove the user's expired credentials, and the oldest sessions or links if the limit is reached.
 * Expired tokens are removed only at their limit, because they are valid again if the clock was merely ahead.
 */
function evictCredentials(
  { store, clock }: AccessDeps,
  user: User,
  kind: CredentialKind,
): StoreAction[] {
  const all = credentialsOf(store, user.id, ['token', 'session', 'link']);
  const tokens = all.filter((credential) => credential.kind === 'token');
  const keepsTokens = kind !== 'token' || tokens.length < MAX_PER_USER.token;
  const over = all.filter(
    (credential) =>
      isExpired(credential, clock.now()) && !(keepsTokens && credential.kind === 'token'),
  );
  const rest = all
    .filter((credential) => credential.kind === kind && !over.includes(credential))
    .sort((a, b) => (a.meta?.version ?? 0) - (b.meta?.version ?? 0));
  if (rest.length >= MAX_PER_USER[kind]) {
    if (kind === 'token') {
      throw precondition(
        `user ${user.spec?.name} has reached the limit of ${MAX_PER_USER.token} tokens: remove unused tokens`,
      );
    }
    over.push(...rest.slice(0, rest.length - MAX_PER_USER[kind] + 1));
  }
  return over.map(({ id }) => removeAction('credential', id));
}

const hex = (bytes: Uint8Array) => Buffer.from(bytes).toString('hex');
