import test from 'ava';
import {
  allowCommand,
  blockedPorts,
  type Port,
  portText,
} from '../../../cli/provision/firewall.ts';
import { EMPTY_SERVER } from './facts.ts';

const NEEDED: readonly Port[] = [
  ...[443, 2377, 7947].map((port) => ({ port, protocol: 'tcp' as const })),
  { port: 4789, protocol: 'udp' },
];
const ALL = '443/tcp 2377/tcp 7947/tcp 4789/udp';

const ufw = (...rules: string[]) => ({
  ufw: `Status: active
Default: deny (incoming), allow (outgoing), disabled (routed)

To                         Action      From
--                         ------      ----
22/tcp (OpenSSH)           ALLOW IN    Anywhere
${rules.join('\n')}`,
});
const zone = (services: string, ports: string, more = '') => ({
  firewalld: `public (active)\n  target: default\n  services: ${services}\n  ports: ${ports}\n  forward-ports: \n  rich rules: \n${more}`,
});

for (const [facts, closed, isCertain] of [
  [ufw(), ALL, true],
  [ufw('2377,7946:7947/tcp         ALLOW IN    10.0.0.0/24'), '443/tcp 4789/udp', true],
  [
    ufw('4789   LIMIT IN    Anywhere', '10.0.0.5 443   ALLOW IN    Anywhere'),
    '2377/tcp 7947/tcp',
    true,
  ],
  [ufw('443/tcp on eth1   ALLOW IN    Anywhere   # web'), '2377/tcp 7947/tcp 4789/udp', true],
  [ufw('443 (v6)   ALLOW IN    Anywhere (v6)', '4789/udp   ALLOW OUT   Anywhere'), ALL, true],
  [ufw('Anywhere                   ALLOW IN    10.2.0.0/24'), ALL, false],
  [{ ufw: 'Status: active\nDefault: allow (incoming)', hasInputDropPolicy: true }, '', undefined],
  [zone('ssh', ''), ALL, true],
  [zone('ssh https', '2377/tcp 7946-7947/tcp 4789-4790/udp'), '', undefined],
  [zone('ssh', '', '\trule family="ipv4" source address="10.0.0.0/8" accept'), ALL, false],
  [{ hasInputDropPolicy: true }, ALL, false],
] as const) {
  test(`blockedPorts() evaluates ${JSON.stringify(facts).slice(-110)}`, (t) => {
    const blocked = blockedPorts({ ...EMPTY_SERVER, ...facts }, NEEDED);
    t.is(blocked?.ports.map(portText).join(' ') ?? '', closed);
    t.is(blocked?.isCertain, isCertain);
  });
}

test('allowCommand() only adds rules, and limits them to the sources', (t) => {
  const command = (facts: object, ports: readonly Port[], sources?: string[]) =>
    allowCommand({ ...EMPTY_SERVER, ...facts }, ports, sources);
  t.is(command(ufw(), NEEDED), 'ufw allow 443,2377,7947/tcp && ufw allow 4789/udp');
  t.is(
    command(ufw(), NEEDED.slice(1, 3), ['10.0.0.1', '10.0.0.2']),
    'ufw allow from 10.0.0.1 to any port 2377,7947 proto tcp && ufw allow from 10.0.0.2 to any port 2377,7947 proto tcp',
  );
  const rule =
    "--add-rich-rule='rule family=ipv4 source address=10.0.0.1 port port=4789 protocol=udp accept'";
  t.is(
    command(zone('ssh', ''), NEEDED.slice(3), ['10.0.0.1']),
    `firewall-cmd ${rule} && firewall-cmd --permanent ${rule}`,
  );
  t.is(command({ hasInputDropPolicy: true }, NEEDED), undefined);
});
