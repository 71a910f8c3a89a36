import { spawnSync } from 'node:child_process';
import test from 'ava';
import { useHostRoots } from '../../../agent/image/io/trust.ts';

test('root certificates are found on a host that has only a CA bundle', (t) => {
  // Use a private mount namespace to imitate Fedora, which has no hashed certificate names in /etc/ssl/certs.
  const script = `set -e
    mount -t tmpfs none /opt
    mkdir -p /opt/upper /opt/work
    mount -t overlay -o lowerdir=/etc,upperdir=/opt/upper,workdir=/opt/work none /etc
    mount -t tmpfs none /etc/ssl/certs
    mkdir -p /etc/pki/tls/certs
    exec "$0" --use-openssl-ca --disable-warning=ExperimentalWarning test/support/fixtures/host-roots.ts`;
  const env = { PATH: process.env.PATH };
  const child = spawnSync('unshare', ['-m', 'sh', '-c', script, process.execPath], { env });
  t.is(`${child.stdout}${child.stderr}`, 'yes');
});

test('root certificates that the operator configures are not overridden', (t) => {
  const env = { SSL_CERT_FILE: '/own.pem' };
  useHostRoots(env);
  t.deepEqual(env, { SSL_CERT_FILE: '/own.pem' });
});
