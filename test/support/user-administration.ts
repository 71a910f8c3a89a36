import type { UserAdministration } from '../../agent/api/access/user-administration.ts';
import { AccessControl } from '../../manager/api/access/access-control.ts';
import { systemSecrets } from '../../manager/api/access/io/secrets.ts';
import { ProviderSignIn } from '../../manager/api/access/provider.ts';
import { systemClock, systemRandom } from '../../shared/io/system.ts';
import type { EngineHost } from './engine-host.ts';

/** Serves the host's `/users` and `/tokens` with the manager's real user administration, and returns it. */
export function administerUsers(host: EngineHost): AccessControl {
  const { store, writer, consensus } = host;
  const unsupported = () =>
    Promise.reject(new Error('this test host has no identity provider or audit log'));
  const access = new AccessControl({
    ...{ store, writer, consensus, clock: systemClock, random: systemRandom },
    secrets: systemSecrets(),
    rootDigest: () => 'd'.repeat(50),
    provider: new ProviderSignIn(store, { begin: unsupported, finish: unsupported }),
  });
  host.userAdministration = {
    list: () => access.list(),
    createUser: (request) => access.createUser(request),
    updateUser: (request) => access.updateUser(request),
    removeUser: (name) => access.removeUser(name),
    createCredential: (request) => access.createCredential(request),
    removeCredential: (id) => access.removeCredential(id),
    audit: unsupported,
  } satisfies UserAdministration;
  return access;
}
