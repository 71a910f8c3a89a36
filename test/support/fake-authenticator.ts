import type { Authenticator, PasswordChange } from '../../agent/api/access/authenticator.ts';
import { type Caller, SOCKET_CALLER } from '../../shared/access/caller.ts';
import { ShoalError } from '../../shared/errors.ts';

/** A fake authenticator with the admin `ann` and the viewer `vera`. Each user's initial password is their name. */
export class FakeAuthenticator implements Authenticator {
  readonly sessions = new Map<string, Caller>();
  readonly tokens = new Map<string, Caller>();
  isProviderConfigured = false;
  readonly #passwords = new Map([
    ['ann', 'ann'],
    ['vera', 'vera'],
  ]);

  async identify(credential: Parameters<Authenticator['identify']>[0]): Promise<Caller> {
    const known = credential.kind === 'session' ? this.sessions : this.tokens;
    const caller = credential.kind === 'certificate' ? undefined : known.get(credential.secret);
    if (caller === undefined) throw new ShoalError('unauthenticated', 'the session has expired');
    return caller;
  }

  async signIn(proof: Parameters<Authenticator['signIn']>[0], from: string) {
    if (proof.kind === 'password' && proof.name === 'guesser') {
      throw new ShoalError('resource-exhausted', 'too many failed sign-in attempts');
    }
    if (proof.kind !== 'password' || this.#passwords.get(proof.name) !== proof.password) {
      throw new ShoalError('unauthenticated', 'wrong name or password');
    }
    const { name } = proof;
    const isAdmin = name === 'ann';
    const role = isAdmin ? 'admin' : 'viewer';
    const caller = {
      ...SOCKET_CALLER,
      name,
      role,
      mayUseHosts: isAdmin,
      way: 'session',
      from,
    } as const;
    const secret = `secret-of-${name}`;
    this.sessions.set(secret, caller);
    return { secret, caller, expiresAtMs: Date.now() + 3_600_000 };
  }

  async changePassword({ name, password, wanted }: PasswordChange, from: string) {
    await this.signIn({ kind: 'password', name, password }, from);
    this.#passwords.set(name, wanted);
    return await this.signIn({ kind: 'password', name, password: wanted }, from);
  }

  async hasProvider(): Promise<boolean> {
    return this.isProviderConfigured;
  }

  async beginProviderSignIn(): Promise<undefined> {
    return undefined;
  }

  async signOut(secret: string): Promise<void> {
    this.sessions.delete(secret);
  }
}
