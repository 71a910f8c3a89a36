import { CertificateAuthorityService } from '../../../../shared/gen/shoal/v1/ca.ts';
import { handleUnary, type RpcServer } from '../../../../shared/rpc/io/server.ts';
import type { CertificateAuthority } from '../../../nodes/ca/authority.ts';
import type { Methods } from './methods.ts';

/** Returns the handlers of the CertificateAuthority service, which issues and renews node certificates. */
export function caHandlers(methods: Methods, authority: CertificateAuthority) {
  const service = CertificateAuthorityService;
  return {
    getRootCertificate: handleUnary(
      methods.here(service.getRootCertificate.path, () => authority.getRootCertificate()),
    ),
    issueNodeCertificate: handleUnary(
      methods.onLeader(service.issueNodeCertificate, (request, signal) =>
        authority.issue(request, signal),
      ),
    ),
    renewNodeCertificate: handleUnary(
      methods.onLeader(service.renewNodeCertificate, ({ csrPem }, signal, { nodeId }) =>
        authority.renew(nodeId, csrPem, signal),
      ),
    ),
    recoverNodeCertificate: handleUnary(
      methods.onLeader(service.recoverNodeCertificate, (request, signal) =>
        authority.recover(request, signal),
      ),
    ),
    cancelJoin: handleUnary(
      methods.onLeader(service.cancelJoin, async (_request, signal, { nodeId }) => {
        await authority.cancelJoin(nodeId, signal);
        return {};
      }),
    ),
  } satisfies Parameters<typeof RpcServer.prototype.serve<typeof service>>[1];
}
