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

function startReporting() {
  const clock = new ManualClock();
  const stop = new AbortController();
  const listeners = new Set<() => void>();
  const seen = { reports: [] as string[][], readings: 0, checks: 0 };
  let hasUsers = false;
  const running = reportListeners(
    {
      hasUsers() {
        seen.checks++;
        return hasUsers;
      },
      onUsersChange(listener) {
        listeners.add(listener);
        return () => listeners.delete(listener);
      },
      read: async () => ['tcp/8080', 'tcp/22', 'udp/123', `udp/${40_000 + seen.readings++}`],
      taskPorts: () => ['tcp/8080'],
      report: (ports) => seen.reports.push(ports),
      clock,
      log: silentLog,
    },
    stop.signal,
  );
  return {
    clock,
    listeners,
    seen,
    setHasUsers(value: boolean) {
      hasUsers = value;
      for (const listener of listeners) listener();
    },
    stop() {
      stop.abort();
      return running;
    },
  };
}

test("reportListeners() reports changes, without tasks' ports and short-lived UDP sockets", async (t) => {
  const { clock, seen, setHasUsers, stop } = startReporting();
  await clock.advance(10_000);
  t.is(seen.readings, 0);
  setHasUsers(true);
  await clock.advance(10_000);
  t.deepEqual(seen.reports, [['tcp/22'], ['tcp/22', 'udp/123']]);
  await stop();
});

test('reportListeners() does not wake up while the cluster has no users', async (t) => {
  const { clock, listeners, seen, setHasUsers, stop } = startReporting();
  await clock.advance(60_000);
  t.is(seen.checks, 1);

  setHasUsers(true);
  await clock.advance(10_000);
  setHasUsers(false);
  await clock.advance(10_000);
  t.deepEqual(seen.reports.at(-1), [], 'the last report is withdrawn');
  const { checks } = seen;
  await clock.advance(60_000);
  t.is(seen.checks, checks);

  await stop();
  t.is(listeners.size, 0);
});
