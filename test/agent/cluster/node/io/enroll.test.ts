import { once } from 'node:events';
import { type AddressInfo, createServer, type Socket } from 'node:net';
import test from 'ava';
import { enroll } from '../../../../../agent/cluster/node/io/enroll.ts';
import { NodeAvailability } from '../../../../../shared/gen/shoal/v1/objects.ts';
import { systemRandom } from '../../../../../shared/io/system.ts';
import { createRootCa, rootDigest } from '../../../../../shared/pki/io/x509.ts';
import { formatJoinToken, newJoinSecret } from '../../../../../shared/pki/join-token.ts';

test('a join tries the next manager if one does not respond', async (t) => {
  const sockets: Socket[] = [];
  t.teardown(() => {
    for (const socket of sockets) socket.destroy();
  });
  const hungManager = async () => {
    const server = createServer((socket) => sockets.push(socket));
    t.teardown(() => void server.close());
    await once(server.listen(0, '127.0.0.1'), 'listening');
    return `127.0.0.1:${(server.address() as AddressInfo).port}`;
  };
  const [first, second] = [await hungManager(), await hungManager()];
  const token = formatJoinToken({
    rootDigest: rootDigest(createRootCa().certificatePem),
    secret: newJoinSecret(systemRandom),
  });
  const { signal } = new AbortController();
  await t.throwsAsync(enroll([first, second], token, NodeAvailability.ACTIVE, signal, 200), {
    code: 'unavailable',
    message: `cannot reach any manager: ${first}: no response within 0.2 s; ${second}: no response within 0.2 s`,
  });
});
