import { spawn } from 'node:child_process';
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { networkInterfaces } from 'node:os';
import test from 'ava';
import { hostSockets } from '../../../../../agent/network/host-listeners/io/host-sockets.ts';
import { HostListenerReader } from '../../../../../agent/network/host-listeners/listeners.ts';
import { SocketPortReserver } from '../../../../../agent/network/kernel/io/host-ports.ts';

const hasIpv6 = networkInterfaces().lo?.some(({ address }) => address === '::1');

test('real sockets are listed with their address and owner, but reservations are not', async (t) => {
  const address = hasIpv6 ? '::1' : '127.0.0.1';
  const script = `process.title = 'web-server';
    const server = net.createServer().listen(0, '${address}', () => console.log(String(server.address().port)))`;
  const child = spawn(process.execPath, ['-e', script]);
  const udp = createSocket('udp4').bind(0, '127.0.0.2');
  t.teardown(() => {
    child.kill();
    udp.close();
  });
  const [[output]] = await Promise.all([once(child.stdout, 'data'), once(udp, 'listening')]);
  const ports = new SocketPortReserver();
  const held = await ports.hold('tcp', 0, '127.0.0.3');
  const listeners = await new HostListenerReader(hostSockets(() => ports.sockets())).read((all) =>
    all.filter(({ port }) => [Number(output), udp.address().port, held?.port].includes(port)),
  );
  await held?.release();
  const find = (protocol: string, wanted: string, port = 0) =>
    listeners.find(
      (each) => each.protocol === protocol && each.address === wanted && each.port === port,
    );
  t.like(find('tcp', address, Number(output)), { program: 'web-server', role: '' });
  t.like(find('udp', '127.0.0.2', udp.address().port), { role: 'shoal' });
  t.is(find('tcp', '127.0.0.3', held?.port), undefined);
  t.deepEqual(ports.sockets(), []);
});
