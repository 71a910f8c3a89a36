import { TOKEN_API_PORT } from '../../../../shared/access/api-token.ts';
import type { Clock } from '../../../../shared/clock.ts';
import type { Log } from '../../../../shared/log.ts';
import type { TlsIdentity } from '../../../../shared/pki/identity.ts';
import type { DashboardAddress } from '../../../settings/flags.ts';
import type { Authenticator } from '../../access/authenticator.ts';
import type { Dispatch } from '../../engine/dispatch.ts';
import type { ControlClient, Membership } from '../../engine/types.ts';
import type { Http2Handler } from '../../http/io/http2.ts';
import { otherDashboards } from '../other-dashboards.ts';
import { certificateOfCluster, certificateOfFiles } from './certificate.ts';
import { openDashboard } from './listener.ts';

export type HostDashboardDeps = Readonly<{
  /** The Engine API of this host. */
  api: Dispatch;
  authenticator: Authenticator;
  membership: Pick<Membership, 'localStatus'>;
  /** Returns a client for the local manager. */
  control: () => Pick<ControlClient, 'issueServerCertificate' | 'getCluster'>;
  nodeIdentity: () => TlsIdentity | undefined;
  http2: Http2Handler;
  hostname: string;
  isTokenOnly?: boolean;
  clock: Clock;
  log: Log;
}>;

const LOOPBACK = ['localhost', '127.0.0.1', '::1'];

/**
 * Serves the dashboard while this host is a manager. Throws the errors of `openDashboard`, and also if the certificate
 * files are invalid.
 */
export async function openHostDashboard(at: DashboardAddress, deps: HostDashboardDeps) {
  const { membership, control, hostname, clock } = deps;
  const log = deps.log.with({ part: 'dashboard' });
  const ofFiles = at.files && certificateOfFiles(at.files);
  await ofFiles?.(); // Report invalid certificate files at startup.
  const names = () => {
    const { nodeAddress } = membership.localStatus();
    return [...new Set([hostname, nodeAddress, at.address, ...LOOPBACK])].filter(
      (name) => !['', '0.0.0.0', '::'].includes(name),
    );
  };
  const certificate =
    ofFiles ??
    certificateOfCluster(
      (csr, wanted) => control().issueServerCertificate(csr, wanted),
      names,
      clock,
    );
  const isLocal = LOOPBACK.includes(at.address);
  const others = () => (isLocal ? [] : otherDashboards(membership.localStatus(), at.port));
  const roots = async (signal: AbortSignal) =>
    (await control().getCluster(signal, { stale: true })).knownRootsPem ?? '';
  return openDashboard(at, () => ({ ...deps, certificate, others, roots, log }), log);
}

/** Opens the port that the cluster's settings enable, on all addresses of the family that the node advertises. */
export function openClusterPort(deps: HostDashboardDeps) {
  const address = deps.membership.localStatus().nodeAddress.includes(':') ? '::' : '0.0.0.0';
  const at = { address, port: TOKEN_API_PORT, files: undefined };
  return openHostDashboard(at, deps);
}
