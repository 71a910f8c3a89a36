import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createServer } from 'node:tls';
import test from 'ava';
import { tlsTransport } from '../../../../agent/containers/log-drivers/io/transport.ts';
import { certificatesOf } from '../../../support/certificates.ts';

test('logs are sent over TLS with a client certificate to a receiver that the CA signed', async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'shoal-log-tls-'));
  t.teardown(() => rmSync(folder, { recursive: true }));
  const { authority, leaf } = certificatesOf('localhost');
  const file = (name: string, text: string) => {
    writeFileSync(join(folder, name), text);
    return join(folder, name);
  };
  let text = '';
  const { key, cert } = leaf;
  const server = createServer({ key, cert, ca: authority.cert, requestCert: true }, (socket) => {
    socket.on('data', (data) => {
      text += data;
    });
    socket.on('error', () => undefined);
  });
  server.on('tlsClientError', () => undefined);
  await new Promise<void>((done) => server.listen(0, '127.0.0.1', done));
  t.teardown(() => server.close());
  const { port } = server.address() as AddressInfo;
  const files = { ca: '', cert: file('cert', cert), key: file('key', key), skipVerify: false };
  const stranger = tlsTransport('localhost', port, files);
  await t.throwsAsync(stranger.send([Buffer.from('secret')]), { message: /certificate/ });
  t.is(text, '');
  const ca = file('ca', authority.cert);
  const trusted = tlsTransport('localhost', port, { ...files, ca });
  await trusted.send([Buffer.from('one'), Buffer.from('two')]);
  const careless = tlsTransport('localhost', port, { ...files, skipVerify: true });
  await careless.send([Buffer.from('three')]);
  for (let turn = 0; turn < 8_000 && text.length < 11; turn += 1) {
    await new Promise((done) => setTimeout(done, 10));
  }
  t.is(text, 'onetwothree');
  for (const each of [stranger, trusted, careless]) each.close();
});
