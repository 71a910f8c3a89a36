import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import test from 'ava';
import { resolveName } from '../../../../../agent/api/engine/io/resolve-name.ts';
import { errorMessage, RCODE } from '../../../../../agent/network/dns/wire.ts';

/** An A record with the address 192.0.2.9 for the name of the question. */
const RECORD = Buffer.from('c00c000100010000003c0004c0000209', 'hex');

/** Returns the response of a DNS server that has one name, and ignores queries for `silent.test`. */
function responseTo(query: Buffer): Uint8Array | undefined {
  if (query.includes('silent')) return undefined;
  if (!query.includes('shop')) return errorMessage(query, RCODE.nameError);
  const question = query.subarray(12, query.indexOf(0, 12) + 5);
  const isA = question.readUInt16BE(question.length - 4) === 1;
  const header = Buffer.from([
    ...query.subarray(0, 2),
    0x81,
    0x80,
    0,
    1,
    0,
    Number(isA),
    0,
    0,
    0,
    0,
  ]);
  return Buffer.concat([header, question, ...(isA ? [RECORD] : [])]);
}

test('resolveName() distinguishes a missing name from a server that does not respond', async (t) => {
  const server = createSocket('udp4', (query, { port, address }) => {
    const response = responseTo(query);
    if (response !== undefined) server.send(response, port, address);
  }).bind(0, '127.0.0.1');
  t.teardown(() => void server.close());
  await once(server, 'listening');
  const servers = [`127.0.0.1:${server.address().port}`];
  t.deepEqual(await resolveName('shop.test', { servers, timeoutMs: 60_000 }), ['192.0.2.9']);
  t.deepEqual(await resolveName('missing.test', { servers, timeoutMs: 60_000 }), []);
  t.is(await resolveName('silent.test', { servers, timeoutMs: 50 }), undefined);
});
