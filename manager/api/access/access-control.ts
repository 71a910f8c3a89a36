import { Limiter } from '../../../shared/async/limiter.ts';
import { ShoalError } from '../../../shared/errors.ts';
import type {
  ChangePasswordRequest,
  CreateCredentialRequest,
  CreateUserRequest,
  IdentifyRequest,
  Identity,
  ListUsersResponse,
  NewCredential,
  Password,
  ProviderAnswer,
  ProviderRequest,
  SignInMethods,
  SignInRequest,
  UpdateUserRequest,
} from '../../../shared/gen/shoal/v1/access.ts';
import type { User } from '../../../shared/gen/shoal/v1/objects.ts';
import type { StoreAction } from '../../../shared/gen/shoal/v1/store.ts';
import { sameValue } from '../../../shared/model/equal.ts';
import { invalid } from '../../model/errors.ts';
import type { Consensus } from '../../raft/client/consensus.ts';
import { removeAction } from '../../store/tables.ts';
import { callerBy, identityOf } from './callers.ts';
import {
  callerWithSecret,
  createCredential,
  createSession,
  findSecret,
  redactCredential,
  removeCredential,
} from './credentials.ts';
import type { AccessDeps } from './deps.ts';
import { SignInThrottle } from './failures.ts';
import type { ProviderSignIn } from './provider.ts';
import { bindActions, userOfAccount } from './provider-account.ts';
import { createUser, findUser, redactUser, removeUser, updateUser } from './users.ts';

export type AccessControlDeps = AccessDeps &
  Readonly<{ consensus: Pick<Consensus, 'readBarrier'>; provider: ProviderSignIn }>;

/** Maximum number of password checks that can be running or queued. Further attempts are rejected. */
const MAX_ATTEMPTS = 16;
/**
 * Maximum key length in the failure counters, which bounds their memory. It exceeds the length of any valid user name.
 */
const MAX_KEY_LENGTH = 256;

/**
 * Manages users, tokens and sessions, independently of the transport. Callers must already be authorized. Writes run on
 * the leader, and so do sign-ins, because the leader counts the failed attempts.
 */
export class AccessControl {
  readonly #deps: AccessControlDeps;
  readonly #failuresByName: SignInThrottle;
  /**
   * Failed sign-ins by client address. The threshold is higher than for user names, because many users can share one
   * address.
   */
  readonly #failuresByAddress: SignInThrottle;
  /** Serializes writes. Each write also removes expired credentials, so concurrent writes would remove them twice. */
  readonly #writes = new Limiter(1);
  /** Passwords are checked one at a time, so each attempt sees the failures of all earlier attempts. */
  readonly #passwordChecks = new Limiter(1);
  #attempts = 0;

  constructor(deps: AccessControlDeps) {
    this.#deps = deps;
    this.#failuresByName = new SignInThrottle(deps.clock, 5);
    this.#failuresByAddress = new SignInThrottle(deps.clock, 50);
  }

  async identify({ kind, secret }: IdentifyRequest, signal?: AbortSignal): Promise<Identity> {
    if (kind !== 'token' && kind !== 'session')
      throw invalid('invalid credential kind: expected token or session');
    // This replica may not have a newly created credential yet, so catch up before rejecting the credential. A
    // credential that is found needs no read barrier.
    if (findSecret(this.#deps, kind, secret) === undefined) {
      await this.#deps.consensus.readBarrier(signal);
    }
    return identityOf(callerWithSecret(this.#deps, kind, secret));
  }

  signInMethods(): SignInMethods {
    return { hasProvider: this.#deps.provider.isConfigured() };
  }

  beginProviderSignIn(redirectUrl: string, signal?: AbortSignal): Promise<ProviderRequest> {
    return this.#deps.provider.begin(redirectUrl, signal);
  }

  async signIn({ proof, from }: SignInRequest, signal?: AbortSignal): Promise<NewCredential> {
    switch (proof?.$case) {
      case 'password':
        return await this.#startSession(await this.#userWithPassword(proof.value, from), signal);
      case 'link':
        return await this.#startLinkSession(proof.value, signal);
      case 'provider':
        return await this.#startProviderSession(proof.value, signal);
      default:
        throw invalid('no sign-in credentials were provided');
    }
  }

  /**
   * Changes a user's password. It requires the current password and not just a session, because a browser can be left
   * unattended.
   */
  async changePassword(
    { current, wanted, from }: ChangePasswordRequest,
    signal?: AbortSignal,
  ): Promise<NewCredential> {
    const user = await this.#userWithPassword(current ?? { name: '', password: '' }, from);
    if (wanted === '') throw invalid('the new password is empty');
    await this.updateUser({ user: user.id, password: wanted, unbind: false }, signal);
    return await this.#startSession(user, signal);
  }

  async signOut(secret: string, signal?: AbortSignal): Promise<void> {
    await this.#writes.run(async () => {
      const session = findSecret(this.#deps, 'session', secret);
      if (session !== undefined) await removeCredential(this.#deps, session.id, signal);
    }, signal);
  }

  async list(signal?: AbortSignal): Promise<ListUsersResponse> {
    const { store, consensus } = this.#deps;
    await consensus.readBarrier(signal);
    const users = [...store.all('user')].map(redactUser);
    users.sort((a, b) => ((a.spec?.name ?? '') < (b.spec?.name ?? '') ? -1 : 1));
    const tokens = [...store.all('credential')].filter(({ kind }) => kind === 'token');
    tokens.sort((a, b) => (a.name < b.name ? -1 : 1));
    return { users, tokens: tokens.map(redactCredential) };
  }

  createUser(request: CreateUserRequest, signal?: AbortSignal): Promise<User> {
    return this.#writes.run(() => createUser(this.#deps, request, signal), signal);
  }

  updateUser(request: UpdateUserRequest, signal?: AbortSignal): Promise<User> {
    return this.#writes.run(() => updateUser(this.#deps, request, signal), signal);
  }

  removeUser(reference: string, signal?: AbortSignal): Promise<void> {
    return this.#writes.run(() => removeUser(this.#deps, reference, signal), signal);
  }

  createCredential(request: CreateCredentialRequest, signal?: AbortSignal): Promise<NewCredential> {
    return this.#writes.run(() => createCredential(this.#deps, request, signal), signal);
  }

  async removeCredential(reference: string, signal?: AbortSignal): Promise<void> {
    await this.#writes.run(() => removeCredential(this.#deps, reference, signal), signal);
  }

  async #userWithPassword({ name, password }: Password, from: string): Promise<User> {
    const { store, secrets } = this.#deps;
    const key = name.slice(0, MAX_KEY_LENGTH);
    // Check the lockout before queueing too, so that clients that are locked out cannot fill the password check queue.
    this.#checkLockout(key, from);
    if (this.#attempts >= MAX_ATTEMPTS) {
      throw new ShoalError(
        'resource-exhausted',
        'too many concurrent sign-in attempts: try again in a moment',
      );
    }
    this.#attempts += 1;
    try {
      return await this.#passwordChecks.run(async () => {
        this.#checkLockout(key, from);
        const user = store.byName('user', name);
        if (!(await secrets.isPassword(password, user?.passwordHash)) || user === undefined) {
          this.#failuresByName.failed(key);
          this.#failuresByAddress.failed(from);
          throw unauthenticated('incorrect user name or password');
        }
        // Keep the failure count of the client address. Otherwise an attacker could reset that count by signing in to
        // an account of their own.
        this.#failuresByName.succeeded(key);
        return user;
      });
    } finally {
      this.#attempts -= 1;
    }
  }

  /**
   * Failed sign-ins are counted for each user name across all client addresses, and for each address across all names.
   */
  #checkLockout(name: string, from: string): void {
    const waitMs = Math.max(
      this.#failuresByName.waitMs(name),
      this.#failuresByAddress.waitMs(from),
    );
    if (waitMs === 0) return;
    const seconds = Math.ceil(waitMs / 1_000);
    throw new ShoalError(
      'resource-exhausted',
      `too many failed sign-in attempts: try again in ${seconds} s`,
    );
  }

  #startSession(user: User, signal?: AbortSignal): Promise<NewCredential> {
    return this.#writes.run(() => this.#write(user, [], signal), signal);
  }

  /**
   * Starts a session for an identity provider sign-in. If the provider's groups map to permissions, those replace the
   * user's stored permissions.
   */
  async #startProviderSession(
    answer: ProviderAnswer,
    signal?: AbortSignal,
  ): Promise<NewCredential> {
    const { name: claimed, account, rights } = await this.#deps.provider.finish(answer, signal);
    return await this.#writes.run(async () => {
      const { store } = this.#deps;
      const known = userOfAccount(store, account, claimed);
      const name = known?.spec?.name ?? claimed;
      if (rights !== undefined) {
        const spec = { ...rights, name };
        if (known === undefined) await createUser(this.#deps, { spec, password: '' }, signal);
        else if (!sameValue(known.spec, spec)) {
          await updateUser(this.#deps, { user: known.id, spec, unbind: false }, signal);
        }
      }
      const user = findUser(store, name);
      return await this.#write(user, bindActions(user, account), signal);
    }, signal);
  }

  /** Starts a session for a sign-in link. The link is removed in the same Raft entry, so it works only once. */
  #startLinkSession(secret: string, signal?: AbortSignal): Promise<NewCredential> {
    return this.#writes.run(async () => {
      const link = findSecret(this.#deps, 'link', secret);
      const user = link && this.#deps.store.get('user', link.userId);
      if (link !== undefined && user !== undefined)
        return await this.#write(user, [removeAction('credential', link.id)], signal);
      throw unauthenticated('the sign-in link has expired or was already used: request a new one');
    }, signal);
  }

  async #write(user: User, used: StoreAction[], signal?: AbortSignal): Promise<NewCredential> {
    const { store, writer, clock } = this.#deps;
    const { credential, actions, answer } = createSession(this.#deps, user);
    await writer.write([...actions, ...used], signal);
    const stored = store.get('credential', credential.id);
    return answer(callerBy(store, stored, 'session', '', clock.now()));
  }
}

function unauthenticated(message: string): ShoalError {
  return new ShoalError('unauthenticated', message);
}
