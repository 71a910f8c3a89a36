import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import test from 'ava';
import { reportListeners } from '../../../../agent/api/access/listener-report.ts';
import { listeningPorts } from '../../../../shared/io/listening-ports.ts';
import { silentLog } from '../../../../shared/log.ts';
import { ManualClock } from '../../../support/manual-clock.ts';

test('listeningPorts() finds TCP and UDP sockets', async (t) => {
  const tcp = createServer().listen(0, '127.0.0.1');
  const udp = createSocket('udp4').bind(0, '127.0.0.1');
  t.teardown(() => {
    tcp.close();
    udp.close();
  });
  await Promise.all([once(tcp, 'listening'), once(udp, 'listening')]);
  const ports = await listeningPorts();
  t.true(ports.includes(`tcp/${(tcp.address() as AddressInfo).port}`));
  t.true(ports.includes(`udp/${udp.address().port}`));
});

test("reportListeners() reports changes, without tasks' ports and short-lived UDP sockets", async (t) => {
  const clock = new ManualClock();
  const stop = new AbortController();
  const reports: string[][] = [];
  let hasUsers = false;
  let readings = 0;
  const running = reportListeners(
    {
      hasUsers: () => hasUsers,
      read: async () => ['tcp/8080', 'tcp/22', 'udp/123', `udp/${40_000 + readings++}`],
      taskPorts: () => ['tcp/8080'],
      report: (ports) => reports.push(ports),
      clock,
      log: silentLog,
    },
    stop.signal,
  );
  await clock.advance(10_000);
  t.is(readings, 0);
  hasUsers = true;
  await clock.advance(10_000);
  t.deepEqual(reports, [['tcp/22'], ['tcp/22', 'udp/123']]);
  stop.abort();
  await running;
});
