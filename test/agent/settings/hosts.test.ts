import test from 'ava';
import { agentFlags } from '../../../agent/settings/flags.ts';
import { parseHostConfig } from '../../../agent/settings/host-config.ts';
import type { RawFlags } from '../../../agent/settings/raw-flags.ts';
import { NO_PROXIES } from '../../../shared/model/network/http-proxy.ts';

const DEFAULTS = {
  hostname: 'h',
  proxies: NO_PROXIES,
  certificatesDir: '/root/.docker',
};

function flags(raw: RawFlags, file = '{}') {
  return agentFlags(raw, DEFAULTS, parseHostConfig(file, '/etc/shoal/daemon.json', true));
}

test('TLS uses the same files as dockerd', (t) => {
  const { tcpHosts } = flags({
    host: ['tcp://0.0.0.0:2376', 'tcp://[::1]:7'],
    tlsverify: true,
    tlskey: '/k',
  });
  const tls = { ca: '/root/.docker/ca.pem', cert: '/root/.docker/cert.pem', key: '/k' };
  t.deepEqual(tcpHosts, [
    { address: '0.0.0.0', port: 2376, tls },
    { address: '::1', port: 7, tls },
  ]);
});

test('daemon.json supports the same host settings, and flags override them', (t) => {
  const file = `{"hosts": ["unix:///s", "tcp://0.0.0.0:2376"], "tlsverify": true,
    "tlscacert": "/ca", "tlscert": "/cert", "tlskey": "/key"}`;
  const tls = { ca: '/ca', cert: '/cert', key: '/key' };
  t.like(flags({}, file), {
    socket: '/s',
    tcpHosts: [{ address: '0.0.0.0', port: 2376, tls }],
  });
  t.like(flags({ host: ['tcp://:9'], tlscert: '/other' }, file), {
    socket: '/s',
    tcpHosts: [{ address: '127.0.0.1', port: 9, tls: { ...tls, cert: '/other' } }],
  });
});

test('a unix:// host sets the API socket', (t) => {
  t.like(flags({ host: ['unix:///a', 'tcp://:1'] }), { socket: '/a' });
  t.like(flags({ host: ['unix:///a'], socket: '/a' }), { socket: '/a', tcpHosts: [] });
});

const REFUSED: readonly [raw: RawFlags, message: RegExp][] = [
  [{ host: ['tcp://0.0.0.0:2376'] }, /add --tlsverify/],
  [{ host: ['fd://'] }, /cannot serve the API on "fd:\/\/"/],
  [{ host: ['unix://a'] }, /--host is "unix:\/\/a": expected unix:\/\/\/PATH/],
  [{ host: ['unix:///a'], socket: '/b' }, /one Unix socket, but got \/a and \/b/],
  [{ tlsverify: true }, /--tlsverify has no effect without --host tcp/],
  [{ host: ['tcp://:1'], tlscert: '/c' }, /--tlscert has no effect without --tlsverify/],
];
for (const [raw, message] of REFUSED) {
  test(`the host settings ${JSON.stringify(raw)} are rejected`, (t) => {
    t.throws(() => flags(raw), { code: 'invalid-argument', message });
  });
}
