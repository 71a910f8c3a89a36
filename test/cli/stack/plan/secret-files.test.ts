import test from 'ava';
import { holdsSecret } from '../../../../cli/stack/plan/secret-files.ts';

test('holdsSecret() finds passwords, tokens and private keys', (t) => {
  for (const line of ['export DB_PASSWORD="a b"', 'API_KEY=abc', 'URL=postgres://ann:abc@db/shop'])
    t.true(holdsSecret('.env', `PORT=80\n${line}\r\n`), line);
  t.true(holdsSecret('tls.pem', '-----BEGIN PRIVATE KEY-----'));
});

test('holdsSecret() ignores public values, settings and certificates', (t) => {
  const lines = [
    'VITE_API_KEY=abc',
    'SECRET=',
    '# TOKEN=abc',
    'TOKEN_LIFETIME=15m',
    'PASSWORD=$OTHER',
    'URL=redis://cache:6379',
  ];
  for (const line of lines) t.false(holdsSecret('.env', line), line);
  t.false(holdsSecret('tls.pem', '-----BEGIN CERTIFICATE-----'));
});
