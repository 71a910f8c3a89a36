import test from 'ava';
import { ListenerFollower } from '../../../../agent/network/host-listeners/follow.ts';
import {
  HostListenerReader,
  type HostSockets,
  type ListeningSocket,
} from '../../../../agent/network/host-listeners/listeners.ts';
import { silentLog } from '../../../../shared/log.ts';
import { ManualClock } from '../../../support/manual-clock.ts';

class FakeSockets implements HostSockets {
  sockets: (ListeningSocket & { names: string[] })[] = [];
  reserved: string[] = [];
  listings = 0;
  searches = 0;
  #inodes = 0;

  open(port: number, names: string[], fields: Partial<ListeningSocket> = {}): void {
    const socket = { protocol: 'tcp', address: '0.0.0.0', uid: 0, inode: ++this.#inodes } as const;
    this.sockets.push({ ...socket, port, names, ...fields });
  }
  async list() {
    this.listings++;
    return this.sockets;
  }
  count = () => String(this.sockets.length);
  async owners() {
    this.searches++;
    const ownerOf = (name: string) => ({ name, isSelf: name === 'self' });
    return new Map(this.sockets.map(({ inode, names }) => [inode, names.map(ownerOf)]));
  }
  activatedSshPorts = async () => [2200];
  reservations = () => this.reserved;
}

test("the listeners of SSH and Shoal are recognized, and the cluster's own ports are omitted", async (t) => {
  const host = new FakeSockets();
  host.open(22, ['other-server']);
  host.open(53, ['systemd', 'dnsmasq'], { protocol: 'udp' });
  host.open(80, ['haproxy', 'shoal-proxy']);
  host.open(81, ['haproxy']);
  host.open(81, ['haproxy']);
  host.open(111, ['systemd']);
  host.open(2200, ['systemd'], { address: '::' });
  host.open(2222, ['sshd']);
  host.open(2376, ['self']);
  host.open(3000, ['sshd'], { uid: 1000 });
  host.open(6010, ['sshd'], { address: '127.0.0.1' });
  host.open(8080, ['self'], { address: '127.0.0.1' });
  host.open(8080, ['nginx'], { address: '192.0.2.1' });
  host.open(51_820, [], { protocol: 'udp', inode: 0 });
  host.reserved = ['tcp 8080 127.0.0.1'];
  const listeners = await new HostListenerReader(host).read();
  t.deepEqual(
    listeners.map(({ port, program, role }) => `${port} ${program} ${role}`.trim()),
    [
      ...['22 other-server ssh', '2200 sshd ssh', '2222 sshd ssh', '2376 shoald shoal'],
      ...[
        '53 dnsmasq',
        '81 haproxy',
        '111 systemd',
        '3000 sshd',
        '6010 sshd',
        '8080 nginx',
        '51820',
      ],
    ],
  );
});

test('the list is bounded, and keeps the port of SSH', async (t) => {
  const host = new FakeSockets();
  for (let port = 1000; port < 2000; port++) host.open(port, ['ftp']);
  host.open(50_022, ['sshd']);
  const listeners = await new HostListenerReader(host).read();
  t.is(listeners.length, 256);
  t.is(listeners[0]?.port, 50_022);
});

async function follow(host: FakeSockets) {
  const [clock, stop] = [new ManualClock(), new AbortController()];
  const follower = new ListenerFollower(new HostListenerReader(host), clock, silentLog);
  const reports: number[][] = [];
  await follower.refresh();
  const report = () => reports.push((follower.current ?? []).map(({ port }) => port));
  void follower.run(report, stop.signal);
  return { clock, reports, stop: () => stop.abort() };
}

test('an idle host lists its sockets once a minute, and looks up an owner only once', async (t) => {
  const host = new FakeSockets();
  host.open(22, ['sshd']);
  const { clock, reports, stop } = await follow(host);
  t.teardown(stop);
  await clock.advance(600_000);
  t.deepEqual([host.listings, host.searches, reports], [11, 1, []]);
  host.sockets = [];
  host.open(2222, ['sshd']);
  await clock.advance(60_000);
  t.deepEqual(reports, [[2222]], 'a change that keeps the count is noticed');
});

test("changes are reported, except for a UDP client's short-lived sockets", async (t) => {
  const host = new FakeSockets();
  const { clock, reports, stop } = await follow(host);
  t.teardown(stop);
  host.open(80, ['nginx']);
  host.open(5353, ['avahi'], { protocol: 'udp' });
  for (let port = 40_000; port < 40_005; port++) {
    host.open(port, ['resolver'], { protocol: 'udp' });
    await clock.advance(5_000);
    host.sockets.pop();
  }
  t.deepEqual(reports, [[80], [80, 5353]]);
});
