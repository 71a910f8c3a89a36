import type { Facts } from './facts.ts';

export type Port = Readonly<{
  port: number;
  protocol: 'tcp' | 'udp';
  /** The traffic arrives inside the mesh, so the port must be free but needs no firewall rule. */
  isTunneled?: boolean;
  /** Workers never connect to the port. */
  isBetweenManagers?: boolean;
}>;

export const portText = ({ port, protocol }: Port): string => `${port}/${protocol}`;

/** Ports that a firewall blocks. `isCertain` is false if it has rules that are not evaluated here. */
export type Blocked = Readonly<{
  firewall: string;
  ports: readonly Port[];
  isCertain: boolean;
}>;

const FIREWALLD_SERVICES: Readonly<Record<string, string>> = {
  http: '80/tcp',
  https: '443/tcp',
  'docker-swarm': '2377/tcp 7946/tcp 4789/udp',
};

/** Returns which of `needed` the server's firewall blocks. A port that is open to any source counts as open. */
export function blockedPorts(
  facts: Pick<Facts, 'ufw' | 'firewalld' | 'hasInputDropPolicy'>,
  needed: readonly Port[],
): Blocked | undefined {
  const blocked = evaluate(
    facts,
    needed.filter(({ isTunneled }) => !isTunneled),
  );
  return blocked?.ports.length ? blocked : undefined;
}

function evaluate(
  { ufw, firewalld, hasInputDropPolicy }: Parameters<typeof blockedPorts>[0],
  needed: readonly Port[],
): Blocked | undefined {
  const without = (rules: readonly string[]) =>
    needed.filter((port) => !rules.some((rule) => covers(rule, port)));
  if (/^Status: active/m.test(ufw)) {
    if (/^Default: allow \(incoming\)/m.test(ufw)) return undefined;
    const rules = [...ufw.matchAll(/^(.*?) +(?:ALLOW|LIMIT) IN /gm)]
      .map(([, to = '']) => to)
      .filter((to) => !to.includes('(v6)'))
      .map((to) => /(?:^| )([\d,:]+(?:\/(?:tcp|udp))?)(?: |$)/.exec(to)?.[1]);
    const ports = without(rules.filter((rule) => rule !== undefined));
    // A rule without a port, such as "Anywhere on eth1", might cover the other nodes.
    const isCertain = !rules.includes(undefined);
    return { firewall: 'ufw', ports, isCertain };
  }
  if (firewalld !== '') {
    const words = (key: string) =>
      [...firewalld.matchAll(new RegExp(`^ *${key}: *(.+)$`, 'gm'))].flatMap(([, list = '']) =>
        list.split(' '),
      );
    const services = words('services').flatMap((name) => `${FIREWALLD_SERVICES[name]}`.split(' '));
    const ports = without([...words('ports'), ...services]);
    return {
      firewall: 'firewalld',
      ports,
      isCertain: !/target: ACCEPT|^\s*rule /m.test(firewalld),
    };
  }
  if (!hasInputDropPolicy) return undefined;
  return { firewall: 'the packet filter', ports: needed, isCertain: false };
}

/**
 * Returns the command that opens ports in the server's ufw or firewalld, or undefined if it uses neither. Without
 * `sources`, the ports are opened to everyone. The command only adds rules, so it cannot block SSH.
 */
export function allowCommand(
  { ufw, firewalld }: Pick<Facts, 'ufw' | 'firewalld'>,
  ports: readonly Port[],
  sources?: readonly string[],
): string | undefined {
  if (/^Status: active/m.test(ufw)) {
    const rules = [...Map.groupBy(ports, ({ protocol }) => protocol)].flatMap(
      ([protocol, group]) => {
        const list = group.map(({ port }) => port).join(',');
        const from = (source: string) => `from ${source} to any port ${list} proto ${protocol}`;
        return sources?.map(from) ?? `${list}/${protocol}`;
      },
    );
    return rules.map((rule) => `ufw allow ${rule}`).join(' && ');
  }
  if (firewalld === '') return undefined;
  const flags = ports
    .flatMap((one) => {
      const from = (source: string) =>
        `--add-rich-rule='rule family=ipv4 source address=${source} port port=${one.port} protocol=${one.protocol} accept'`;
      return sources?.map(from) ?? `--add-port=${portText(one)}`;
    })
    .join(' ');
  return `firewall-cmd ${flags} && firewall-cmd --permanent ${flags}`;
}

/** `rule` is a list of ports and ranges with an optional protocol, such as `80,7946:7947/tcp`. */
function covers(rule: string, { port, protocol }: Port): boolean {
  const [list = '', only = protocol] = rule.split('/');
  return (
    only === protocol &&
    list.split(',').some((range) => {
      const [low, high = low] = range.split(/[:-]/);
      return Number(low) <= port && port <= Number(high);
    })
  );
}
