import type { CertificateRole } from '../pki/roles.ts';

/** The identity of an RPC client, established by its TLS certificate or by its access to the local socket. */
export type Caller = Readonly<{
  nodeId: string;
  role: CertificateRole;
  clusterId: string;
  /**
   * Whether the call came over the manager's Unix socket (mode 0600). The caller is then the node itself and has
   * administrator rights.
   */
  local: boolean;
}>;
