import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import test from 'ava';
import { requireFreePorts } from '../../../../../agent/cluster/node/io/free-ports.ts';
import { systemClock } from '../../../../../shared/io/system.ts';

test('a port in use is reported by number, and a port that is being released is awaited', async (t) => {
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  const wanted = [{ host: '127.0.0.1', port }];
  await t.throwsAsync(requireFreePorts(wanted, systemClock), {
    code: 'failed-precondition',
    message: new RegExp(`^port ${port} is already in use on this host`),
  });
  const waiting = requireFreePorts(wanted, systemClock);
  server.close();
  await t.notThrowsAsync(waiting);
});
