import test from 'ava';
import {
  allowCommands,
  firewallWarnings,
  legacyAllowCommands,
  MESH_LINKS,
  revokeCommands,
} from '../../../../agent/network/kernel/firewalls.ts';

const INPUT = {
  family: 'ip',
  table: 'filter',
  name: 'INPUT',
  hook: 'input',
  policy: 'drop',
} as const;

test('an iptables INPUT chain that drops gets one rule for the mesh, and none for overlay links', (t) => {
  t.deepEqual(allowCommands([{ ...INPUT, text: '' }], [], MESH_LINKS), [
    'insert rule ip filter INPUT iifname "wg-shoal-mesh" counter accept',
  ]);
  t.deepEqual(allowCommands([{ ...INPUT, text: '' }]), []);
  const allowed = {
    ...INPUT,
    text: 'iifname "wg-shoal-mesh" counter packets 0 bytes 0 accept # handle 7',
  };
  t.deepEqual(allowCommands([allowed], [], MESH_LINKS), []);
  t.deepEqual(revokeCommands([allowed], MESH_LINKS), ['delete rule ip filter INPUT handle 7']);
  t.deepEqual(legacyAllowCommands('-P INPUT DROP\n-P FORWARD ACCEPT', MESH_LINKS), [
    ['-I', 'INPUT', '1', '-i', 'wg-shoal-mesh', '-j', 'ACCEPT'],
  ]);
});

test('a native input chain that drops the mesh causes a warning with the fix', (t) => {
  const native = { ...INPUT, family: 'inet', name: 'input', text: '' };
  t.regex(
    firewallWarnings([native], MESH_LINKS).join(),
    /nft insert rule inet filter input iifname "wg-shoal-mesh" accept$/,
  );
  t.deepEqual(firewallWarnings([native]), []);
});
