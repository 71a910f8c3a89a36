import { certificateOfCluster } from '../../agent/api/dashboard/io/certificate.ts';
import { openDashboard } from '../../agent/api/dashboard/io/listener.ts';
import { systemClock } from '../../shared/io/system.ts';
import { silentLog } from '../../shared/log.ts';
import type { EngineHost } from './engine-host.ts';
import { FakeAuthenticator } from './fake-authenticator.ts';
import { signedByServerRoot } from './server-root.ts';

/** Serves the dashboard for a test host in the same way as shoald. */
export async function openHostDashboard(host: EngineHost) {
  const people = new FakeAuthenticator();
  const certificate = certificateOfCluster(
    async (csrPem, names) => signedByServerRoot(csrPem, names),
    () => ['localhost', '127.0.0.1', '::1'],
    systemClock,
  );
  const options = {
    api: host.dispatch,
    authenticator: people,
    hostname: 'h1',
    others: () => [],
    certificate,
    clock: systemClock,
    log: silentLog,
  };
  const address = { address: '127.0.0.1', port: 0 };
  const dashboard = await openDashboard(address, () => options, silentLog);
  return { ...dashboard, people, url: `https://localhost:${dashboard.port}/` };
}
