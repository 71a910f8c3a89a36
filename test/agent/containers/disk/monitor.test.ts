import test from 'ava';
import { withDiskGuard } from '../../../../agent/api/engine/disk-guard.ts';
import type { Call } from '../../../../agent/api/http/http.ts';
import { DiskMonitor } from '../../../../agent/containers/disk/monitor.ts';
import { LocalEventBus } from '../../../../agent/containers/events/events.ts';
import { DISK_FULL_MESSAGE } from '../../../../manager/raft/node/full-disk.ts';
import type { DiskUsage } from '../../../../shared/disk/pressure.ts';
import { silentLog } from '../../../../shared/log.ts';
import { fakeSpace, HEALTHY_DISK } from '../../../support/disk.ts';
import { ManualClock } from '../../../support/manual-clock.ts';

class Host {
  readonly clock = new ManualClock();
  readonly events = new LocalEventBus(this.clock);
  usage: Partial<DiskUsage> = {};
  releases = 0;
  readonly disk = new DiskMonitor({
    space: fakeSpace(),
    read: () => [{ ...HEALTHY_DISK, ...this.usage }],
    settings: {},
    reserve: { replenish: async () => undefined, ensureHeadroom: () => void this.releases++ },
    events: this.events,
    hostname: 'h1',
    clock: this.clock,
    log: silentLog,
  });

  /** Calls a guarded route whose handler fails `failures` times with the error of a manager on a full disk. */
  async request(pattern: string, failures: number) {
    let left = failures;
    let reads = 0;
    const [route] = withDiskGuard(
      [
        [
          pattern,
          async (call) => {
            await call.json();
            if (left-- > 0) throw new Error(DISK_FULL_MESSAGE);
            return { kind: 'empty', status: 200 };
          },
        ],
      ],
      this,
    );
    const call = { json: async () => reads++, signal: new AbortController().signal };
    const outcome = Promise.allSettled([route?.[1](call as Call)]);
    await this.clock.advance(10_000);
    return { outcome: (await outcome)[0].status, reads };
  }
}

test('the monitor reports the start and the end of pressure once each', async (t) => {
  const host = new Host();
  const reported: (string | undefined)[] = [];
  host.disk.onChange(() => reported.push(host.disk.pressure));
  const stop = new AbortController();
  const running = t.throwsAsync(host.disk.run(stop.signal));
  for (const freeBytes of [9e10, 1e9, 0, 2.2e9, 9e10]) {
    host.usage = { freeBytes };
    await host.clock.advance(10_000);
  }
  stop.abort(new Error('stopped'));
  await running;
  t.deepEqual(reported, [
    'the disk of /var/lib/shoal is low on space (minimum 2 GiB free)',
    undefined,
  ]);
  t.deepEqual(
    host.events.past().map(({ type, action }) => `${type} ${action}`),
    ['daemon disk-pressure', 'daemon disk-pressure-end'],
  );
});

test('the monitor reports a nearly full disk once', (t) => {
  const host = new Host();
  const reported: boolean[] = [];
  host.disk.onChange(() => reported.push(host.disk.warning !== undefined));
  for (const freeBytes of [9e10, 5e9, 4e9, 9e10]) {
    host.usage = { freeBytes };
    host.disk.check();
  }
  t.deepEqual(reported, [true, false]);
});

test('explain() names the disk only for errors that the state disk caused', (t) => {
  const host = new Host();
  const isExplained = (message: string) => host.disk.explain(message) !== message;
  t.true(isExplained('ENOSPC: no space left on device, write'));
  t.true(isExplained('write /var/lib/shoal/containerd/data: no space left on device'));
  t.false(isExplained('cannot write /tmp/x: No space left on device'));
  t.false(isExplained('cannot write /etc/x: Read-only file system'));
  host.usage = { isWritable: false };
  t.false(isExplained('No such container: web'));
  const explained = host.disk.explain('write meta.db: read-only file system');
  t.regex(explained, /\(the disk of \/var\/lib\/shoal is read-only: check the kernel log/);
  t.false(isExplained(explained));
});

test('only requests that free space use the reserve', async (t) => {
  const host = new Host();
  await host.request('POST /containers/create', 0);
  t.is(host.releases, 0);
  await host.request('POST /build/prune', 0);
  await host.request('DELETE /images/{name*}', 0);
  t.is(host.releases, 2);
});

test('a service change that Raft rejected for lack of space is retried a few times', async (t) => {
  const host = new Host();
  t.deepEqual(await host.request('POST /services/{id}/update', 2), {
    outcome: 'fulfilled',
    reads: 1,
  });
  t.like(await host.request('DELETE /services/{id}', 4), { outcome: 'rejected' });
  t.like(await host.request('POST /containers/prune', 1), { outcome: 'rejected' });
});
