import { readFileSync } from 'node:fs';
import test from 'ava';
import {
  canMatchOwnLinks,
  NETWORK_MANAGER_FILE,
  NETWORKD_FILE,
} from '../../../../agent/network/host-managers/settings.ts';

for (const [match, expected] of [
  ['Name=*', true],
  ['Name=eth0 s*', true],
  ['Name=veth*', true],
  ['Name=!lo', true],
  ['Type=ether', true],
  ['Type=!loopback', true],
  ['Virtualization=vm', true],
  ['Name=eth0\nName=wg*', true],
  ['Name=en* eth*', false],
  ['Name=ve-*\nDriver=veth', false],
  ['Type=wlan', false],
  ['PermanentMACAddress=96:00:00:00:00:01', false],
] as const) {
  test(`canMatchOwnLinks() is ${expected} for ${JSON.stringify(match)}`, (t) => {
    t.is(canMatchOwnLinks(`# A comment\n[Match]\n${match}\n\n[Link]\nMACAddress=x\n`), expected);
    t.is(canMatchOwnLinks(`[Network]\nDHCP=yes\n[Match]\n${match}`), expected);
  });
}

test('purging the Debian package removes both files', (t) => {
  const script = readFileSync(new URL('../../../../deploy/debian/postrm', import.meta.url), 'utf8');
  t.true(script.includes(`rm -f ${NETWORKD_FILE.path} ${NETWORK_MANAGER_FILE.path}\n`));
});
