import { connect } from 'node:net';
import type { Caller } from '../../../../shared/access/caller.ts';
import { claimOf } from '../../../../shared/access/claim.ts';
import { parseRole } from '../../../../shared/access/roles.ts';
import { ShoalError } from '../../../../shared/errors.ts';
import {
  AccessService,
  type Identity,
  type NewCredential,
  type SignInRequest,
} from '../../../../shared/gen/shoal/v1/access.ts';
import type { HostUsers } from '../../../../shared/gen/shoal/v1/dispatcher.ts';
import { LinkClient } from '../../../../shared/rpc/io/link-client.ts';
import { linkPathOf } from '../../../../shared/rpc/io/link-socket.ts';
import type {
  Authenticator,
  Credential,
  PasswordChange,
  ProviderPage,
  Session,
  SignIn,
} from '../authenticator.ts';
import { callerWithCertificate } from '../certificates.ts';
import type { UserAdministration } from '../user-administration.ts';

export type ManagerAccessOptions = Readonly<{
  socketPath: string;
  /** Reports whether this host is a manager. Only managers store user credentials. */
  isManager: () => boolean;
  /** Returns the last user list received from the managers. */
  hostUsers: () => HostUsers | undefined;
}>;

/** The deadline is long because a call may have to hash a password and queue behind other such calls. */
const RESPONSE_TIMEOUT_MS = 30_000;

/** Authenticates and administers cluster users through the local manager. Connects on first use. */
export class ManagerAccess implements Authenticator {
  readonly #options: ManagerAccessOptions;
  readonly #link: LinkClient;

  constructor(options: ManagerAccessOptions) {
    this.#options = options;
    this.#link = new LinkClient(() => connect(linkPathOf(options.socketPath)), {
      notConnected: 'the manager on this host is not ready: try again in a moment',
    });
  }

  async identify(credential: Credential, from: string, signal?: AbortSignal): Promise<Caller> {
    if (credential.kind === 'certificate') {
      return callerWithCertificate(this.#options.hostUsers(), credential.name, from);
    }
    this.#checkManager();
    const identity = await this.#link.unary(AccessService.identify, credential, read(signal));
    return callerOf(identity, credential.kind, from);
  }

  async signIn(proof: SignIn, from: string, signal?: AbortSignal): Promise<Session> {
    this.#checkManager();
    const request = { proof: proofOf(proof), from };
    return sessionOf(await this.#link.unary(AccessService.signIn, request, write(signal)), from);
  }

  async changePassword(
    { name, password, wanted }: PasswordChange,
    from: string,
    signal?: AbortSignal,
  ): Promise<Session> {
    this.#checkManager();
    const request = { current: { name, password }, wanted, from };
    const { changePassword } = AccessService;
    return sessionOf(await this.#link.unary(changePassword, request, write(signal)), from);
  }

  async signOut(secret: string, signal?: AbortSignal): Promise<void> {
    this.#checkManager();
    await this.#link.unary(AccessService.signOut, { secret }, write(signal));
  }

  async hasProvider(signal?: AbortSignal): Promise<boolean> {
    this.#checkManager();
    return (await this.#link.unary(AccessService.getSignInMethods, {}, read(signal))).hasProvider;
  }

  async beginProviderSignIn(
    redirectUrl: string,
    signal?: AbortSignal,
  ): Promise<ProviderPage | undefined> {
    this.#checkManager();
    const { beginProviderSignIn } = AccessService;
    const page = await this.#link.unary(beginProviderSignIn, { redirectUrl }, read(signal));
    return page.url === '' ? undefined : page;
  }

  by(caller: Caller): UserAdministration {
    this.#checkManager();
    const link = this.#link;
    const metadata = claimOf(caller);
    const reading = (signal?: AbortSignal) => ({ ...read(signal), metadata });
    const writing = (signal?: AbortSignal) => ({ ...write(signal), metadata });
    return {
      list: (signal) => link.unary(AccessService.listUsers, {}, reading(signal)),
      createUser: (request, signal) =>
        link.unary(AccessService.createUser, request, writing(signal)),
      updateUser: (request, signal) =>
        link.unary(AccessService.updateUser, request, writing(signal)),
      removeUser: async (user, signal) => {
        await link.unary(AccessService.removeUser, { user }, writing(signal));
      },
      createCredential: (request, signal) =>
        link.unary(AccessService.createCredential, request, writing(signal)),
      removeCredential: async (credential, signal) => {
        await link.unary(AccessService.removeCredential, { credential }, writing(signal));
      },
      audit: (query, signal) => link.unary(AccessService.readAudit, query, reading(signal)),
    };
  }

  close(): void {
    this.#link.close();
  }

  #checkManager(): void {
    if (this.#options.isManager()) return;
    throw new ShoalError(
      'unavailable',
      'this host is not a manager: users, tokens and sessions are only available on managers',
    );
  }
}

const read = (signal: AbortSignal | undefined) => ({ signal, deadlineMs: RESPONSE_TIMEOUT_MS });
const write = (signal: AbortSignal | undefined) => ({ ...read(signal), mutates: true });

function proofOf(proof: SignIn): SignInRequest['proof'] {
  switch (proof.kind) {
    case 'password':
      return { $case: 'password', value: { name: proof.name, password: proof.password } };
    case 'link':
      return { $case: 'link', value: proof.secret };
    case 'provider':
      return { $case: 'provider', value: { url: proof.url, state: proof.state } };
  }
}

function sessionOf({ secret, expiresAtMs, identity }: NewCredential, from: string): Session {
  if (identity === undefined)
    throw new ShoalError('internal', 'the manager did not create a session');
  return { secret, expiresAtMs, caller: callerOf(identity, 'session', from) };
}

function callerOf(identity: Identity, method: 'token' | 'session', from: string): Caller {
  const { name, role, scope, mayUseHosts, credentialId } = identity;
  return { name, role: parseRole(role), scope, mayUseHosts, way: method, credentialId, from };
}
