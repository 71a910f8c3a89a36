import test from 'ava';
import type { Credential } from '../../../../agent/api/access/authenticator.ts';
import { requestAuthenticator } from '../../../../agent/api/access/identify.ts';
import { type Caller, SOCKET_CALLER } from '../../../../shared/access/caller.ts';
import { isShoalError } from '../../../../shared/errors.ts';
import type { HostUsers } from '../../../../shared/gen/shoal/v1/dispatcher.ts';

const user = (name: string, role: string, mayUseHosts = false) => ({ name, role, mayUseHosts });
const USERS: HostUsers = {
  users: [user('ann', 'admin'), user('ben', 'viewer'), user('ops', 'operator', true)],
};
const byToken: Caller = { ...SOCKET_CALLER, name: 'ci', role: 'viewer', way: 'token' };

function callerOf(users: HostUsers | undefined, certificateName: string, authorization?: string) {
  const asked: Credential[] = [];
  const identify = async (credential: Credential) => {
    asked.push(credential);
    return byToken;
  };
  const client = { certificateName, address: '10.0.0.7' };
  const caller = requestAuthenticator({ identify }, () => users, { now: () => 0 })(
    client,
    authorization,
  );
  return { caller, asked };
}

test('without users, every certificate is an administrator and tokens are ignored', (t) => {
  for (const users of [undefined, { users: [] }]) {
    const { caller, asked } = callerOf(users, 'whoever', 'Bearer x');
    t.like(caller, { name: 'whoever', role: 'admin', mayUseHosts: true, from: '10.0.0.7' });
    t.deepEqual(asked, []);
  }
});

test('with users, a certificate has the permissions of the user that it names', (t) => {
  t.like(callerOf(USERS, 'ann').caller, { role: 'admin', mayUseHosts: true });
  t.like(callerOf(USERS, 'ben').caller, { role: 'viewer', mayUseHosts: false });
  t.like(callerOf(USERS, 'ops').caller, { role: 'operator', mayUseHosts: true });
  for (const name of ['carl', '', 'Ann']) {
    t.true(
      isShoalError(
        t.throws(() => callerOf(USERS, name)),
        'permission-denied',
      ),
    );
  }
});

test('a token takes precedence over the client certificate', async (t) => {
  const { caller, asked } = callerOf(USERS, 'ann', 'Bearer secret');
  t.is(await caller, byToken);
  t.deepEqual(asked, [{ kind: 'token', secret: 'secret' }]);
});

test('a certificate that expires during a connection is rejected', (t) => {
  const client = { certificateName: 'ann', address: '10.0.0.7', expiresAtMs: 1_000 };
  const at = (nowMs: number) =>
    requestAuthenticator({ identify: async () => byToken }, () => USERS, { now: () => nowMs })(
      client,
      '',
    );
  t.like(at(1_000), { name: 'ann' });
  t.throws(() => at(1_001), { code: 'unauthenticated' });
});
