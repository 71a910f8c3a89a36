import test from 'ava';
import {
  allowCommands,
  firewallWarnings,
  legacyAllowCommands,
  legacyRevokeCommands,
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

const OUTPUT = { ...INPUT, name: 'OUTPUT', hook: 'output', policy: 'accept' } as const;

test('an iptables OUTPUT chain gets rules if it drops or jumps to another chain', (t) => {
  const jump = 'ip daddr 169.254.0.0/16 counter packets 0 bytes 0 jump Services # handle 2';
  t.deepEqual(allowCommands([{ ...OUTPUT, text: '' }], [], MESH_LINKS), []);
  t.deepEqual(allowCommands([{ ...OUTPUT, text: jump }], [], MESH_LINKS), [
    'insert rule ip filter OUTPUT oifname "wg-shoal-mesh" counter accept',
  ]);
  t.deepEqual(allowCommands([{ ...OUTPUT, policy: 'drop', text: '' }]), [
    'insert rule ip filter OUTPUT oifname "sw-*" counter accept',
    'insert rule ip filter OUTPUT oifname "wg-drbd*" counter accept',
    'insert rule ip filter OUTPUT oifname "lo" ip daddr 169.254.0.0/16 counter accept',
  ]);
  const legacy = '-P OUTPUT ACCEPT\n-N Services\n-A OUTPUT -d 169.254.0.0/16 -j Services\n';
  const added = legacyAllowCommands(legacy).map((words) => `-A OUTPUT ${words.slice(3).join(' ')}`);
  t.is(added.at(-1), '-A OUTPUT -d 169.254.0.0/16 -o lo -j ACCEPT');
  t.deepEqual(legacyAllowCommands(legacy + added.join('\n')), []);
  t.is(legacyRevokeCommands(legacy + added.join('\n')).length, 3);
});

test('a native output chain that drops causes a warning with the fix', (t) => {
  const native = {
    ...OUTPUT,
    family: 'inet',
    name: 'out',
    policy: 'drop',
    text: 'oif "lo" accept',
  };
  t.regex(firewallWarnings([native], MESH_LINKS).join(), /out oifname "wg-shoal-mesh" accept$/);
  t.deepEqual(firewallWarnings([native]), []);
  t.regex(firewallWarnings([{ ...native, text: '' }]).join(), /its own published ports/);
});
