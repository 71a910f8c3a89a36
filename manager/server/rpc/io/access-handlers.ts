import { messageOf } from '../../../../shared/errors.ts';
import { AccessService } from '../../../../shared/gen/shoal/v1/access.ts';
import type { Log } from '../../../../shared/log.ts';
import type { IdentitySource } from '../../../../shared/pki/identity.ts';
import { handleUnary, type RpcServer } from '../../../../shared/rpc/io/server.ts';
import type { AccessControl } from '../../../api/access/access-control.ts';
import type { AuditLog } from '../../../api/audit/audit-log.ts';
import { mergeLines } from '../../../api/audit/entries.ts';
import { agentClusterInfo } from '../../../model/nodes/agent-cluster-info.ts';
import type { WatchableStore } from '../../../store/types.ts';
import type { Admitted } from '../guard.ts';
import type { ManagerChannels } from './manager-channels.ts';
import type { Methods } from './methods.ts';

type AccessHandlerDeps = Readonly<{
  access: AccessControl;
  hostnameOf: (nodeId: string) => string;
  channels: ManagerChannels;
  audit: AuditLog;
  store: WatchableStore;
  identity: IdentitySource;
  log: Log;
}>;

/** Returns the handlers of the Access service, which manages users and credentials and reads the audit log. */
export function accessHandlers(methods: Methods, deps: AccessHandlerDeps) {
  const { access, hostnameOf, channels, audit, store, identity, log } = deps;
  const service = AccessService;
  const audited = <T>(
    caller: Admitted,
    [action, kind, name]: string[],
    change: () => Promise<T>,
  ) => {
    const subject = { action: action ?? '', kind: kind ?? '', name: name ?? '', id: '' };
    return audit.by(hostnameOf(caller.nodeId)).follow(caller.user, () => subject, change);
  };
  return {
    identify: handleUnary(
      methods.here(service.identify.path, (request, signal) => access.identify(request, signal)),
    ),
    getSignInMethods: handleUnary(
      methods.here(service.getSignInMethods.path, async () => access.signInMethods()),
    ),
    beginProviderSignIn: handleUnary(
      methods.here(service.beginProviderSignIn.path, ({ redirectUrl }, signal) =>
        access.beginProviderSignIn(redirectUrl, signal),
      ),
    ),
    signIn: handleUnary(
      methods.onLeader(service.signIn, (request, signal, caller) => {
        const { proof, from } = request;
        // With a sign-in link or an identity provider, the user name is known only after authentication succeeds.
        let name = proof?.$case === 'password' ? proof.value.name : '';
        const subject = () => ({ action: 'sign-in', kind: proof?.$case ?? '', name, id: '' });
        const user = { ...caller.user, name, way: 'session', from } as const;
        return audit.by(hostnameOf(caller.nodeId)).follow(user, subject, async () => {
          const session = await access.signIn(request, signal);
          name = session.identity?.name ?? name;
          return session;
        });
      }),
    ),
    changePassword: handleUnary(
      methods.onLeader(service.changePassword, (request, signal, caller) => {
        const { current, from } = request;
        const name = current?.name ?? '';
        const subject = () => ({ action: 'update', kind: 'password', name, id: '' });
        const user = { ...caller.user, name, way: 'session', from } as const;
        return audit
          .by(hostnameOf(caller.nodeId))
          .follow(user, subject, () => access.changePassword(request, signal));
      }),
    ),
    signOut: handleUnary(
      methods.onLeader(service.signOut, async ({ secret }, signal) => {
        await access.signOut(secret, signal);
        return {};
      }),
    ),
    listUsers: handleUnary(
      methods.here(service.listUsers.path, (_request, signal) => access.list(signal)),
    ),
    createUser: handleUnary(
      methods.onLeader(service.createUser, (request, signal, caller) =>
        audited(caller, ['create', 'user', request.spec?.name ?? ''], () =>
          access.createUser(request, signal),
        ),
      ),
    ),
    updateUser: handleUnary(
      methods.onLeader(service.updateUser, (request, signal, caller) =>
        audited(caller, ['update', 'user', request.user], () => access.updateUser(request, signal)),
      ),
    ),
    removeUser: handleUnary(
      methods.onLeader(service.removeUser, async ({ user }, signal, caller) => {
        await audited(caller, ['remove', 'user', user], () => access.removeUser(user, signal));
        return {};
      }),
    ),
    createCredential: handleUnary(
      methods.onLeader(service.createCredential, (request, signal, caller) => {
        const { kind, user, name } = request;
        return audited(caller, ['create', kind, name === '' ? user : `${user}/${name}`], () =>
          access.createCredential(request, signal),
        );
      }),
    ),
    removeCredential: handleUnary(
      methods.onLeader(service.removeCredential, async ({ credential }, signal, caller) => {
        await audited(caller, ['remove', 'token', credential], () =>
          access.removeCredential(credential, signal),
        );
        return {};
      }),
    ),
    readAudit: handleUnary(
      methods.here(service.readAudit.path, async (query, signal) => {
        const { nodeId } = identity.current().holder;
        const others = agentClusterInfo(store).managers.filter(
          (manager) => manager.nodeId !== nodeId,
        );
        const missing: string[] = [];
        const remote = others.map(async ({ nodeId: id, address }) => {
          try {
            return (await channels.readAudit(address, query, signal)).lines;
          } catch (error) {
            signal.throwIfAborted();
            log.debug('cannot read the audit log of another manager', {
              id,
              error: messageOf(error),
            });
            missing.push(hostnameOf(id));
            return [];
          }
        });
        const lists = await Promise.all([audit.read(query), ...remote]);
        return { lines: mergeLines(lists, query.limit), missing: missing.sort() };
      }),
    ),
  } satisfies Parameters<typeof RpcServer.prototype.serve<typeof service>>[1];
}
