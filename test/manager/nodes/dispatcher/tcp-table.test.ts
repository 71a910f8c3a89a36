import { connect, createServer, type Socket } from 'node:net';
import test from 'ava';
import { tcpConnections } from '../../../../manager/nodes/dispatcher/io/tcp-connections.ts';
import { acknowledgedPeers, peerKey } from '../../../../manager/nodes/dispatcher/tcp-table.ts';

test('acknowledgedPeers() excludes connections that are backlogged, retransmitting or not established', (t) => {
  const row = (remote: string, state: string, queue: string, retransmits = '00000000') =>
    `   0: 0100007F:0016 ${remote} ${state} ${queue}:00000000 02:000AF0A2 ${retransmits}     0        0 12345 2 0000000000000000 20 4 30 10 -1`;
  const table = [
    '  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode',
    row('0201000A:0FA0', '01', '00000000'),
    row('0301000A:0FA0', '01', '00000020'),
    row('0401000A:0FA0', '01', '00000000', '00000001'),
    row('0501000A:0FA0', '08', '00000000'),
    row('0000000000000000FFFF00000601000A:0FA0', '01', '00000000'),
    row('000000FD000000000000000001000000:0FA0', '01', '00000000'),
    '',
  ].join('\n');
  const asked = (peers: string[]) => new Set(peers.map((peer) => peerKey(peer) ?? ''));
  const hosts = ['10.0.1.2', '10.0.1.3', '10.0.1.4', '10.0.1.5', '10.0.1.6', 'fd00::1'];
  t.deepEqual(acknowledgedPeers(table, asked(['10.0.1.6:4000', '10.0.1.2:4001'])), [
    peerKey('10.0.1.6:4000'),
  ]);
  t.deepEqual(
    acknowledgedPeers(table, asked(hosts.map((host) => `${host}:4000`))),
    ['10.0.1.2:4000', '10.0.1.6:4000', 'fd00::1:4000'].map(peerKey),
  );
  t.is(peerKey('::ffff:10.0.1.6:4000'), peerKey('10.0.1.6:4000'));
  t.is(peerKey('unknown'), undefined);
});

test('the kernel acknowledges data for a process that does not read', async (t) => {
  const accepted = Promise.withResolvers<Socket>();
  const server = createServer({ pauseOnConnect: true }, accepted.resolve);
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  const address = server.address();
  if (address === null || typeof address === 'string') throw new Error('no port');
  const client = connect(address.port, '127.0.0.1');
  const silent = await accepted.promise;
  await new Promise((resolve) => client.write('unread', resolve));
  const key = peerKey(`127.0.0.1:${address.port}`) ?? '';
  const peers = new Set([key, peerKey('127.0.0.1:1') ?? '']);
  let found = await tcpConnections.acknowledged(peers);
  while (!found.has(key)) found = await tcpConnections.acknowledged(peers);
  t.false(found.has(peerKey('127.0.0.1:1') ?? ''), 'of one that is not connected nothing is known');
  client.destroy();
  silent.destroy();
  server.close();
});
