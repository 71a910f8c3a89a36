import test from 'ava';
import {
  allowCommands,
  type FirewallFilter,
  firewallChains,
  firewallWarnings,
  legacyAllowCommands,
  legacyRevokeCommands,
  linksInZones,
  listCommand,
  revokeCommands,
  userChains,
  zoneArguments,
} from '../../../../agent/network/kernel/firewalls.ts';

const FORWARD: FirewallFilter = {
  family: 'ip',
  table: 'filter',
  name: 'FORWARD',
  hook: 'forward',
  policy: 'accept',
  text: '',
};
const INPUT: FirewallFilter = { ...FORWARD, name: 'INPUT', hook: 'input' };
const chain = (policy: string, ...rules: string[]) =>
  `table ip filter {\n\tchain FORWARD { # handle 1\n\t\ttype filter hook forward priority filter; policy ${policy};\n${rules
    .map((rule) => `\t\t${rule}\n`)
    .join('')}\t}\n}\n`;
const OURS = [
  'iifname "sw-*"  counter packets 3 bytes 180 accept # handle 7',
  'oifname "sw-*" counter packets 0 bytes 0 accept # handle 8',
];

test("firewallChains() lists the base filter chains, except Shoal's", (t) => {
  const base = (fields: object) => ({
    chain: { family: 'ip', table: 'filter', name: 'x', type: 'filter', prio: 0, ...fields },
  });
  const json = JSON.stringify({
    nftables: [
      { metainfo: { version: '1.0.6' } },
      base({ name: 'FORWARD', hook: 'forward', policy: 'drop' }),
      base({ family: 'inet', table: 'mine', name: 'in', hook: 'input', policy: 'accept' }),
      base({ family: 'ip6', hook: 'forward', policy: 'drop' }),
      base({ family: 'ip6', name: 'FORWARD', hook: 'forward', policy: 'drop' }),
      base({ hook: 'output', policy: 'drop' }),
      base({ hook: 'prerouting', policy: 'drop' }),
      base({ type: 'nat', hook: 'input', policy: 'accept' }),
      base({ table: 'swi', name: 'transit', hook: 'forward', policy: 'accept' }),
      { chain: { family: 'ip', table: 'filter', name: 'DOCKER-USER' } },
    ],
  });
  t.deepEqual(firewallChains(json), [
    { family: 'ip', table: 'filter', name: 'FORWARD', hook: 'forward', policy: 'drop' },
    { family: 'inet', table: 'mine', name: 'in', hook: 'input', policy: 'accept' },
    { family: 'ip6', table: 'filter', name: 'FORWARD', hook: 'forward', policy: 'drop' },
    { family: 'ip', table: 'filter', name: 'x', hook: 'output', policy: 'drop' },
  ]);
  t.deepEqual(firewallChains('{"nftables": [{"metainfo": {}}]}'), []);
});

test('only chains that can block traffic are listed', (t) => {
  t.is(listCommand(FORWARD), 'list chain ip filter FORWARD');
  const mine = { ...FORWARD, family: 'inet', table: 'mine', name: 'forwarding' };
  t.is(listCommand(mine), undefined);
  t.is(listCommand({ ...mine, policy: 'drop' }), 'list chain inet mine forwarding');
  t.is(listCommand({ ...mine, table: 'firewalld' }), 'list table inet firewalld');
});

test("a chain with a DROP policy gets Shoal's rules at the top, once", (t) => {
  const drop = { ...FORWARD, policy: 'drop', text: chain('drop') };
  t.deepEqual(allowCommands([drop]), [
    'insert rule ip filter FORWARD iifname "sw-*" counter accept',
    'insert rule ip filter FORWARD oifname "sw-*" counter accept',
  ]);
  t.deepEqual(allowCommands([{ ...drop, text: chain('drop', ...OURS) }]), []);
  t.deepEqual(allowCommands([{ ...drop, text: chain('drop', ...OURS.slice(1)) }]), [
    'insert rule ip filter FORWARD iifname "sw-*" counter accept',
  ]);
});

test("Shoal's rules are inserted after an existing jump to DOCKER-USER", (t) => {
  const text = chain(
    'drop',
    'counter packets 0 bytes 0 jump DOCKER-USER # handle 3',
    'counter packets 0 bytes 0 jump DOCKER-FORWARD # handle 4',
  );
  t.deepEqual(allowCommands([{ ...FORWARD, policy: 'drop', text }]), [
    'add rule ip filter FORWARD handle 3 iifname "sw-*" counter accept',
    'add rule ip filter FORWARD handle 3 oifname "sw-*" counter accept',
  ]);
});

const JUMPS = [
  'iifname "sw-*" counter packets 0 bytes 0 jump DOCKER-USER # handle 5',
  'oifname "sw-*" counter packets 0 bytes 0 jump DOCKER-USER # handle 6',
];
const GENERAL = 'counter packets 0 bytes 0 jump DOCKER-USER # handle 9';
const ADD_JUMPS = ['iifname', 'oifname'].map(
  (link) => `insert rule ip filter FORWARD ${link} "sw-*" counter jump DOCKER-USER`,
);
const ADD_ACCEPTS = ['iifname', 'oifname'].map(
  (link) => `insert rule ip filter FORWARD ${link} "sw-*" counter accept`,
);

for (const [what, policy, rules, commands] of [
  ['no rule jumps to it', 'accept', [], ADD_JUMPS],
  ['no rule jumps to it, and FORWARD drops', 'drop', [], [...ADD_ACCEPTS, ...ADD_JUMPS]],
  ['Docker jumps to it', 'accept', [GENERAL], []],
  ['Docker jumps to it too late', 'drop', [...OURS, GENERAL], ADD_JUMPS],
  ['Shoal already jumps to it', 'drop', [...JUMPS, ...OURS], []],
  [
    'Shoal already jumps to it, and FORWARD now drops',
    'drop',
    JUMPS,
    ADD_ACCEPTS.map((rule) => rule.replace('insert', 'add').replace('FORWARD', 'FORWARD handle 6')),
  ],
] as const) {
  test(`the DOCKER-USER chain precedes Shoal's rules: ${what}`, (t) => {
    const filter = { ...FORWARD, policy, text: chain(policy, ...rules) };
    t.deepEqual(allowCommands([filter], ['ip']), commands);
    t.is(revokeCommands([filter]).length, rules.filter((rule) => rule.includes('sw-')).length);
  });
}

test('the DOCKER-USER chain is found even if iptables has no FORWARD chain yet', (t) => {
  const json = (name: string, table = 'filter') =>
    JSON.stringify({ nftables: [{ chain: { family: 'ip', table, name } }] });
  t.deepEqual(userChains(json('DOCKER-USER')), ['ip']);
  t.deepEqual(userChains(json('DOCKER-USER', 'mine')), []);
  t.deepEqual(userChains(json('DOCKER')), []);
  const commands = allowCommands([INPUT], ['ip']);
  t.regex(commands[0] ?? '', /^add chain ip filter FORWARD \{ type filter hook forward/);
  t.is(commands.length, 3);
});

test('an accepting chain is left unchanged, but a chain that ends in a reject gets rules', (t) => {
  const lets = chain('accept', 'iifname "lo" counter packets 0 bytes 0 accept # handle 3');
  t.deepEqual(allowCommands([{ ...FORWARD, text: lets }]), []);
  for (const end of ['reject with icmp host-prohibited', 'drop', 'xt target "REJECT"']) {
    const text = chain('accept', `counter packets 0 bytes 0 ${end} # handle 3`);
    t.is(allowCommands([{ ...FORWARD, text }]).length, 2, end);
  }
});

test('input chains need no rules', (t) => {
  t.deepEqual(allowCommands([{ ...INPUT, policy: 'drop' }]), []);
  t.deepEqual(firewallWarnings([{ ...INPUT, family: 'inet', policy: 'drop' }]), []);
});

test('ip6tables gets its own rules', (t) => {
  const six = { ...FORWARD, family: 'ip6', policy: 'drop' };
  t.deepEqual(allowCommands([six, { ...six, name: 'INPUT', hook: 'input' }]), [
    'insert rule ip6 filter FORWARD iifname "sw-*" counter accept',
    'insert rule ip6 filter FORWARD oifname "sw-*" counter accept',
  ]);
  t.deepEqual(revokeCommands([{ ...six, text: chain('drop', ...OURS) }]), [
    'delete rule ip6 filter FORWARD handle 7',
    'delete rule ip6 filter FORWARD handle 8',
  ]);
  const listing = '-P INPUT DROP\n-P FORWARD DROP\n';
  t.is(legacyAllowCommands(listing, undefined, 'ip6').length, 2);
  t.is(legacyAllowCommands(listing).length, 2);
});

test("revokeCommands() removes only Shoal's rules", (t) => {
  const text = chain('drop', 'iifname "sw-x" accept # handle 3', ...OURS);
  t.deepEqual(revokeCommands([{ ...FORWARD, policy: 'drop', text }]), [
    'delete rule ip filter FORWARD handle 7',
    'delete rule ip filter FORWARD handle 8',
  ]);
  t.deepEqual(revokeCommands([{ ...FORWARD, family: 'inet', text }]), []);
});

test('native nftables chains are not modified, and a warning gives the remedy until it is applied', (t) => {
  const fwd = {
    ...FORWARD,
    family: 'inet',
    table: 'fw',
    name: 'forwarding',
    policy: 'drop',
    text: '',
  };
  t.deepEqual(allowCommands([fwd]), []);
  t.deepEqual(firewallWarnings([fwd, { ...FORWARD, policy: 'drop' }]), [
    'chain forwarding of table inet fw drops traffic of services (published ports and outbound traffic from containers do not work); run these commands, and add the rules to the file that defines the table: nft insert rule inet fw forwarding iifname "sw-*" accept; nft insert rule inet fw forwarding oifname "sw-*" accept',
  ]);
  t.deepEqual(firewallWarnings([{ ...fwd, text: 'iifname "sw-*" accept' }]), []);
});

test('links that are in no firewalld zone are added to the trusted zone', (t) => {
  const firewalld = { ...FORWARD, family: 'inet', table: 'firewalld' };
  const own = {
    patterns: ['shoal*', 'br-own'],
    of: 'containers',
  };
  t.deepEqual(linksInZones([firewalld], own), { zoned: [], zoneless: ['shoal+', 'br-own'] });
  const text = 'iifname "shoal*" goto filter_IN_trusted';
  const half = { zoned: ['shoal+'], zoneless: ['br-own'] };
  t.deepEqual(linksInZones([{ ...firewalld, text }], own), half);
  t.deepEqual(linksInZones([FORWARD], own), { zoned: [], zoneless: [] });
  t.deepEqual(firewallWarnings([firewalld], own), []);
  t.deepEqual(zoneArguments('add', ['shoal+', 'br-own']), [
    '--zone=trusted',
    '--add-interface=shoal+',
    '--add-interface=br-own',
  ]);
});

test('iptables-legacy gets the same rules', (t) => {
  const bare = '-P INPUT ACCEPT\n-P FORWARD DROP\n-P OUTPUT ACCEPT\n';
  t.deepEqual(legacyAllowCommands(bare), [
    ['-I', 'FORWARD', '1', '-i', 'sw-+', '-j', 'ACCEPT'],
    ['-I', 'FORWARD', '1', '-o', 'sw-+', '-j', 'ACCEPT'],
  ]);
  const docker = `${bare}-A FORWARD -j DOCKER-USER\n`;
  t.deepEqual(legacyAllowCommands(docker)[0]?.slice(0, 3), ['-I', 'FORWARD', '2']);
  const user = `${bare}-N DOCKER-USER\n`;
  t.deepEqual(legacyAllowCommands(user).slice(2), [
    ['-I', 'FORWARD', '1', '-i', 'sw-+', '-j', 'DOCKER-USER'],
    ['-I', 'FORWARD', '1', '-o', 'sw-+', '-j', 'DOCKER-USER'],
  ]);
  const jumps = `${user}-A FORWARD -o sw-+ -j DOCKER-USER\n-A FORWARD -i sw-+ -j DOCKER-USER\n`;
  t.deepEqual(legacyAllowCommands(jumps)[0], ['-I', 'FORWARD', '3', '-i', 'sw-+', '-j', 'ACCEPT']);
  t.is(legacyRevokeCommands(jumps).length, 2);
  const done = `${docker}-A FORWARD -o sw-+ -j ACCEPT\n-A FORWARD -i sw-+ -j ACCEPT\n`;
  t.deepEqual(legacyAllowCommands(done), []);
  t.deepEqual(legacyRevokeCommands(done), [
    ['-D', 'FORWARD', '-i', 'sw-+', '-j', 'ACCEPT'],
    ['-D', 'FORWARD', '-o', 'sw-+', '-j', 'ACCEPT'],
  ]);
  t.deepEqual(legacyAllowCommands('-P INPUT DROP\n-P FORWARD ACCEPT\n'), []);
});
