import test from 'ava';
import {
  type AuthorizedPath,
  checkCall,
  METHOD_PERMISSIONS,
} from '../../../../../manager/api/control/permissions/method-permissions.ts';
import { type Caller, SOCKET_CALLER } from '../../../../../shared/access/caller.ts';
import { isShoalError } from '../../../../../shared/errors.ts';
import { AccessService } from '../../../../../shared/gen/shoal/v1/access.ts';
import { ControlService } from '../../../../../shared/gen/shoal/v1/control.ts';

const PATHS = [ControlService, AccessService].flatMap((service) =>
  Object.values(service).map(({ path }) => path),
);

test('every user-facing RPC method has a permission rule', (t) => {
  t.deepEqual(Object.keys(METHOD_PERMISSIONS).sort(), PATHS.sort());
});

/** The roles that can call each method. Methods that are authorized per object pass this check for every role. */
const ALLOWED: Readonly<Record<string, string>> = {
  'Control/GetUnlockKey': 'admin',
  'Control/ReadAcmeDirectory': 'admin',
  'Control/ListAlertSinks': 'admin',
  'Control/TestAlertSink': 'admin',
  'Control/FollowUnlockKey': '',
  'Control/Backup': '',
  'Control/GetMetrics': 'admin',
  'Control/ListVolumeLocations': 'admin',
  'Control/ListBackups': 'admin',
  'Control/IssueServerCertificate': '',
  'Access/Identify': '',
  'Access/GetSignInMethods': '',
  'Access/BeginProviderSignIn': '',
  'Access/SignIn': '',
  'Access/ChangePassword': '',
  'Access/SignOut': '',
  'Access/ListUsers': 'admin',
  'Access/CreateUser': 'admin',
  'Access/UpdateUser': 'admin',
  'Access/RemoveUser': 'admin',
  'Access/CreateCredential': 'admin',
  'Access/RemoveCredential': 'admin',
  'Access/ReadAudit': 'admin',
};

for (const path of PATHS) {
  const name = path.replace('/shoal.v1.', '');
  const expected = ALLOWED[name] ?? 'viewer operator admin';
  test(`${name} can be called by ${expected || 'no user'}, and by hosts on their own behalf`, (t) => {
    const isAllowed = (by: Caller) => {
      try {
        checkCall(by, path as AuthorizedPath);
        return true;
      } catch (error) {
        t.true(isShoalError(error, 'permission-denied'));
        return false;
      }
    };
    const roles = (['viewer', 'operator', 'admin'] as const).filter((role) =>
      isAllowed({ ...SOCKET_CALLER, way: 'token', role, mayUseHosts: role === 'admin' }),
    );
    t.is(roles.join(' '), expected);
    t.true(isAllowed(SOCKET_CALLER));
  });
}
