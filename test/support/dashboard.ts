import { certificateOfCluster } from '../../agent/api/dashboard/io/certificate.ts';
import { openDashboard } from '../../agent/api/dashboard/io/listener.ts';
import { pageFile } from '../../shared/dashboard/io/page-files.ts';
import { systemClock } from '../../shared/io/system.ts';
import { silentLog } from '../../shared/log.ts';
import type { EngineHost } from './engine-host.ts';
import { FakeAuthenticator } from './fake-authenticator.ts';
import { issueIdentity } from './identity.ts';
import { SERVER_ROOT, signedByServerRoot } from './server-root.ts';

/** Serves the dashboard for a test host in the same way as shoald. */
export async function openHostDashboard(host: EngineHost, file = pageFile) {
  const people = new FakeAuthenticator();
  const certificate = certificateOfCluster(
    async (csrPem, names) => signedByServerRoot(csrPem, names),
    () => ['localhost', '127.0.0.1', '::1'],
    systemClock,
  );
  /** The certificates that clients with a token see. Tests can replace them. */
  const node = { identity: issueIdentity(SERVER_ROOT, 'n1'), rootsPem: SERVER_ROOT.certificatePem };
  const options = {
    api: host.dispatch,
    authenticator: people,
    file,
    hostname: 'h1',
    others: () => [],
    certificate,
    http2: host.buildkit,
    nodeIdentity: () => node.identity,
    roots: async () => node.rootsPem,
    clock: systemClock,
    log: silentLog,
  };
  const address = { address: '127.0.0.1', port: 0 };
  const dashboard = await openDashboard(address, () => options, silentLog);
  return { ...dashboard, people, node, url: `https://localhost:${dashboard.port}/` };
}
