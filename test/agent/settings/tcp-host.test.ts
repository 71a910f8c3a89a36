import test from 'ava';
import { parseTcpHost, plainHostWarnings, tcpHostUrl } from '../../../agent/settings/tcp-host.ts';

const TLS = { ca: '/ca', cert: '/cert', key: '/key' };

const HOSTS: readonly [text: string, isTls: boolean, url: string][] = [
  ['tcp://0.0.0.0:2376', true, 'tcp://0.0.0.0:2376'],
  ['tcp://[::]:2376', true, 'tcp://[::]:2376'],
  ['tcp://10.0.0.1', true, 'tcp://10.0.0.1:2376'],
  ['tcp://[fd00::1]', true, 'tcp://[fd00::1]:2376'],
  ['10.0.0.1:99', true, 'tcp://10.0.0.1:99'],
  ['tcp://:2376', true, 'tcp://127.0.0.1:2376'],
  ['tcp://localhost', false, 'tcp://127.0.0.1:2375'],
  ['tcp://127.8.0.1:1', false, 'tcp://127.8.0.1:1'],
  ['tcp://[::1]:2375/', false, 'tcp://[::1]:2375'],
];
for (const [text, isTls, url] of HOSTS) {
  test(`${text} is parsed as ${url} ${isTls ? 'with' : 'without'} TLS`, (t) => {
    t.is(tcpHostUrl(parseTcpHost(text, isTls ? TLS : undefined)), url);
  });
}

for (const text of [
  'tcp://host.example:2376',
  'tcp://::1:2376',
  'tcp://[10.0.0.1]:2376',
  'tcp://10.0.0.1:0',
  'tcp://10.0.0.1:65536',
  'tcp://10.0.0.1:2376/path',
  'fd://',
]) {
  test(`the host ${text} is rejected with the expected format`, (t) => {
    t.throws(() => parseTcpHost(text, TLS), { message: /use tcp:\/\/ADDRESS:PORT/ });
  });
}

for (const text of ['tcp://0.0.0.0:2375', 'tcp://[::]:2375', 'tcp://10.0.0.1', 'tcp://128.0.0.1']) {
  test(`the host ${text} is rejected without TLS`, (t) => {
    t.throws(() => parseTcpHost(text, undefined), { message: /without TLS, .*: add --tlsverify/ });
  });
}

test('only hosts without TLS cause a warning', (t) => {
  const hosts = [parseTcpHost('tcp://:1', undefined), parseTcpHost('tcp://:2', TLS)];
  t.deepEqual(plainHostWarnings(hosts), [
    'the API listens on tcp://127.0.0.1:1 without TLS: every user and process on this host can use it to gain root access',
  ]);
});
