import {
  BRIDGE_TABLE,
  HOST_LINK_PREFIX,
  HOST_TABLE,
  MESH_LINK,
  MESH_TABLE,
  REPLICATION_LINK_PREFIX,
} from '../model/names.ts';

// Handles the firewalls of other tools in the host's namespace. A packet must pass the base chains of every table, so a
// drop in another table overrides Shoal's rules.
// - iptables chains get rules that accept Shoal's traffic, as with Docker. Docker and ufw both set the FORWARD policy
//   to DROP.
// - firewalld gets Shoal's links in a zone that accepts everything.
// - Native nftables tables belong to the administrator. Shoal only logs a warning with the commands to run.
// Shoal's own table still filters the traffic that these firewalls accept.

/** Netfilter hooks at which another firewall can block Shoal's traffic. */
const HOOKS = ['forward', 'input', 'output'] as const;
export type FirewallHook = (typeof HOOKS)[number];

/** A base chain of another tool. */
export type FirewallChain = Readonly<{
  family: string;
  table: string;
  name: string;
  hook: FirewallHook;
  policy: string;
}>;

/** Another tool's base chain, with its `nft list` output in `text`. For firewalld, `text` lists the whole table. */
export type FirewallFilter = FirewallChain & Readonly<{ text: string }>;

/** Shoal's links that a firewall must allow. Each pattern is an interface name or a prefix that ends in `*`. */
export type ManagedLinks = Readonly<{
  patterns: readonly string[];
  /** Whether the firewall must also accept packets from these links to the host itself. */
  needsInput?: boolean;
  /** The packets of the host itself that the firewall must accept, by outgoing link. */
  output?: readonly Readonly<{ link: string; destination?: string }>[];
  /** Description of the traffic on these links, for firewall warnings. */
  of: string;
}>;

/** The links of the cluster's overlay networks. */
export const OVERLAY_LINKS: ManagedLinks = {
  patterns: [`${HOST_LINK_PREFIX}*`],
  output: [
    { link: `${HOST_LINK_PREFIX}*` },
    { link: `${REPLICATION_LINK_PREFIX}*` },
    // A connection of the host to its own published port is translated to a link-local address, which the images of
    // some providers reject. Output chains still see the link that was chosen before the translation.
    { link: 'lo', destination: '169.254.0.0/16' },
  ],
  of: 'services',
};

/** The device of the mesh. Its own table admits only the cluster's ports. */
export const MESH_LINKS: ManagedLinks = {
  patterns: [MESH_LINK],
  needsInput: true,
  output: [{ link: MESH_LINK }],
  of: 'the mesh',
};

const FIREWALLD_TABLE = 'firewalld';
/**
 * The chain for administrators' container rules. Docker jumps to it first, and Shoal adds the jump if Docker has not.
 */
const DOCKER_USER = 'DOCKER-USER';
const USER_JUMP = `jump ${DOCKER_USER}`;

/** iptables and ip6tables have a table each. */
const IPTABLES_FAMILIES = ['ip', 'ip6'] as const;
export type IptablesFamily = (typeof IPTABLES_FAMILIES)[number];

type Match = Readonly<{ nft: string; legacy: readonly string[] }>;
type Hooked = Readonly<{ family: string; hook: FirewallHook }>;

function matchesOf(
  { patterns, needsInput, output = [] }: ManagedLinks,
  { family, hook }: Hooked,
): readonly Match[] {
  if (hook === 'output') return family === 'ip6' ? [] : output.map(outputMatch);
  return patterns.flatMap((pattern) => {
    const legacy = pattern.replace('*', '+');
    if (hook === 'input') {
      if (family === 'ip6' || !needsInput) return [];
      return { nft: `iifname "${pattern}"`, legacy: ['-i', legacy] };
    }
    return [
      { nft: `iifname "${pattern}"`, legacy: ['-i', legacy] },
      { nft: `oifname "${pattern}"`, legacy: ['-o', legacy] },
    ];
  });
}

function outputMatch({ link, destination }: NonNullable<ManagedLinks['output']>[number]): Match {
  const [nft, legacy] = [`oifname "${link}"`, ['-o', link.replace('*', '+')]];
  if (destination === undefined) return { nft, legacy };
  return { nft: `${nft} ip daddr ${destination}`, legacy: ['-d', destination, ...legacy] };
}

function needsRules({ needsInput = false }: ManagedLinks, hook: FirewallHook): boolean {
  return hook !== 'input' || needsInput;
}

/** Returns the base chains that could block Shoal's traffic, from the output of `nft -j list chains`. */
export function firewallChains(json: string): FirewallChain[] {
  const { nftables = [] } = JSON.parse(json) as {
    nftables?: { chain?: Record<string, unknown> }[];
  };
  return nftables.flatMap(({ chain }) => {
    if (chain === undefined || chain.type !== 'filter') return [];
    const { family, table, name, policy } = chain;
    const hook = HOOKS.find((each) => each === chain.hook);
    if (hook === undefined) return [];
    if (table === HOST_TABLE || table === BRIDGE_TABLE || table === MESH_TABLE) return [];
    const found = {
      family: String(family),
      table: String(table),
      name: String(name),
      hook,
      policy: String(policy),
    } as const;
    const isSeen = family === 'ip' || family === 'inet' || isIptables(found);
    return isSeen ? [found] : [];
  });
}

/**
 * Returns the families whose iptables filter table has a DOCKER-USER chain, from the output of `nft -j list chains`.
 */
export function userChains(json: string): IptablesFamily[] {
  const { nftables = [] } = JSON.parse(json) as {
    nftables?: { chain?: Record<string, unknown> }[];
  };
  return IPTABLES_FAMILIES.filter((family) =>
    nftables.some(
      ({ chain }) =>
        chain?.family === family && chain.table === 'filter' && chain.name === DOCKER_USER,
    ),
  );
}

/** Returns the `nft` command that lists a chain's rules, or undefined if the chain cannot block Shoal's traffic. */
export function listCommand(chain: FirewallChain): string | undefined {
  const { family, table, name, policy } = chain;
  if (table === FIREWALLD_TABLE) {
    // The other chains' listing already includes the output chain.
    return chain.hook === 'output' ? undefined : `list table ${family} ${table}`;
  }
  if (!isIptables(chain) && policy !== 'drop') return undefined;
  return `list chain ${family} ${table} ${name}`;
}

/**
 * Returns the `nft` commands that make iptables' chains accept Shoal's traffic. FORWARD sends it through DOCKER-USER
 * first. The listings in `filters` must include rule handles.
 */
export function allowCommands(
  filters: readonly FirewallFilter[],
  userFamilies: readonly string[] = [],
  own = OVERLAY_LINKS,
): string[] {
  const chains = filters.filter((filter) => isIptables(filter) && needsRules(own, filter.hook));
  const forward = chains.filter(({ hook }) => hook === 'forward');
  const commands = chains.flatMap((filter) => {
    const rules = rulesOf(filter.text);
    const plan = allowPlan(
      rules.map(({ text }) => text),
      matchesOf(own, filter).map(({ nft }) => ({
        accept: `${nft} accept`,
        jump: `${nft} ${USER_JUMP}`,
      })),
      {
        generalJump: USER_JUMP,
        userChain: filter.hook === 'forward' && userFamilies.includes(filter.family),
        blocksTraffic: blocksTraffic(filter),
      },
    );
    const handle = plan.after === undefined ? undefined : rules[plan.after]?.handle;
    const chain = `rule ${filter.family} ${filter.table} ${filter.name}`;
    const counted = (rule: string) => rule.replace(/ (accept|jump .*)$/, ' counter $1');
    return [
      ...plan.accepts.map((rule) =>
        handle === undefined
          ? `insert ${chain} ${counted(rule)}`
          : `add ${chain} handle ${handle} ${counted(rule)}`,
      ),
      ...plan.jumps.map((rule) => `insert ${chain} ${counted(rule)}`),
    ];
  });
  // iptables creates its built-in chains lazily, so FORWARD may not exist yet.
  const missingFamilies = userFamilies.filter(
    (family) => !forward.some((each) => each.family === family),
  );
  const createChains = missingFamilies.flatMap((family) => [
    `add chain ${family} filter FORWARD { type filter hook forward priority 0; policy accept; }`,
    ...matchesOf(own, { family, hook: 'forward' }).map(
      ({ nft }) => `add rule ${family} filter FORWARD ${nft} counter ${USER_JUMP}`,
    ),
  ]);
  return [...commands, ...createChains];
}

/** Returns the `nft` commands that remove the rules added by `allowCommands`. */
export function revokeCommands(filters: readonly FirewallFilter[], own = OVERLAY_LINKS): string[] {
  return filters.filter(isIptables).flatMap((filter) => {
    const rules = new Set(
      matchesOf(own, filter).flatMap(({ nft }) => [`${nft} accept`, `${nft} ${USER_JUMP}`]),
    );
    return rulesOf(filter.text).flatMap(({ text, handle }) =>
      rules.has(text)
        ? [`delete rule ${filter.family} ${filter.table} ${filter.name} handle ${handle}`]
        : [],
    );
  });
}

/**
 * Returns the `iptables-legacy` or `ip6tables-legacy` arguments for each missing rule. `listing` is the output of `-S`.
 */
export function legacyAllowCommands(
  listing: string,
  own = OVERLAY_LINKS,
  family: IptablesFamily = 'ip',
): string[][] {
  const lines = listing.split('\n').map((line) => line.trim());
  const hooks = HOOKS.filter((hook) => needsRules(own, hook));
  return hooks.flatMap((hook) => legacyChainCommands(lines, own, { family, hook }));
}

function legacyChainCommands(
  lines: readonly string[],
  own: ManagedLinks,
  hooked: Hooked,
): string[][] {
  const chain = hooked.hook.toUpperCase();
  const prefix = `-A ${chain} `;
  const rules = lines.flatMap((line) => (line.startsWith(prefix) ? line.slice(prefix.length) : []));
  const drops = rules.some((rule) => {
    const target = / -[jg] (\S+)/.exec(` ${rule}`)?.[1];
    const isJump = lines.includes(`-N ${target}`);
    return target === 'DROP' || target === 'REJECT' || (isJump && hooked.hook !== 'forward');
  });
  const plan = allowPlan(
    rules,
    matchesOf(own, hooked).map(({ legacy }) => ({
      accept: `${legacy.join(' ')} -j ACCEPT`,
      jump: `${legacy.join(' ')} -j ${DOCKER_USER}`,
    })),
    {
      generalJump: `-j ${DOCKER_USER}`,
      userChain: hooked.hook === 'forward' && lines.includes(`-N ${DOCKER_USER}`),
      blocksTraffic: drops || lines.includes(`-P ${chain} DROP`),
    },
  );
  const position = plan.after === undefined ? 1 : plan.after + 2;
  const insert = (at: number) => (rule: string) => ['-I', chain, String(at), ...rule.split(' ')];
  return [...plan.accepts.map(insert(position)), ...plan.jumps.map(insert(1))];
}

/** Returns the arguments that remove the rules added by `legacyAllowCommands`. */
export function legacyRevokeCommands(
  listing: string,
  own = OVERLAY_LINKS,
  family: IptablesFamily = 'ip',
): string[][] {
  const lines = new Set(listing.split('\n').map((line) => line.trim()));
  return HOOKS.flatMap((hook) => {
    const chain = hook.toUpperCase();
    return matchesOf(own, { family, hook }).flatMap(({ legacy }) =>
      ['ACCEPT', DOCKER_USER].flatMap((target) => {
        const rule = [...legacy, '-j', target];
        return lines.has(`-A ${chain} ${rule.join(' ')}`) ? [['-D', chain, ...rule]] : [];
      }),
    );
  });
}

type AllowPlan = Readonly<{
  /**
   * Accept rules that a firewall chain lacks. They are inserted after the rule at index `after`, or at the top of the
   * chain if `after` is undefined.
   */
  accepts: readonly string[];
  after: number | undefined;
  /** Missing jumps to DOCKER-USER. They are inserted at the top, above the accept rules. */
  jumps: readonly string[];
}>;

/**
 * Returns the rules that one chain lacks. DOCKER-USER takes effect only if the jump precedes Shoal's accept rules. An
 * existing unconditional jump is sufficient if it comes first.
 */
function allowPlan(
  rules: readonly string[],
  own: readonly Readonly<{ accept: string; jump: string }>[],
  known: Readonly<{ generalJump: string; userChain: boolean; blocksTraffic: boolean }>,
): AllowPlan {
  const accepts = new Set(own.map(({ accept }) => accept));
  const jumps = new Set(own.map(({ jump }) => jump));
  const firstAccept = rules.findIndex((rule) => accepts.has(rule));
  const general = rules.indexOf(known.generalJump);
  const isGeneral = general >= 0 && (firstAccept < 0 || general < firstAccept);
  const lastJump = rules.findLastIndex((rule) => jumps.has(rule));
  const after = lastJump >= 0 ? lastJump : isGeneral ? general : undefined;
  const missing = (rule: string) => (rules.includes(rule) ? [] : [rule]);
  return {
    accepts: known.blocksTraffic ? own.flatMap(({ accept }) => missing(accept)) : [],
    after,
    jumps: known.userChain && !isGeneral ? own.flatMap(({ jump }) => missing(jump)) : [],
  };
}

const EFFECTS: Readonly<Record<FirewallHook, string>> = {
  forward: 'published ports and outbound traffic from containers do not work',
  input: 'containers cannot reach this host',
  output: 'this host cannot reach its own published ports',
};

/**
 * Returns a warning for each native nftables chain that drops Shoal's traffic, since Shoal does not modify those
 * chains.
 */
export function firewallWarnings(
  filters: readonly FirewallFilter[],
  own = OVERLAY_LINKS,
): string[] {
  const warnings = filters.flatMap((filter) => {
    const { family, table, name, hook, text } = filter;
    if (isIptables(filter) || table === FIREWALLD_TABLE) return [];
    if (!needsRules(own, hook)) return [];
    // A chain that accepts loopback traffic and replies blocks only the mesh.
    if (hook === 'output' && !own.needsInput && text.includes('"lo"')) return [];
    // If the chain mentions Shoal's links, assume that the administrator has handled them.
    if (own.patterns.some((pattern) => names(text, pattern))) return [];
    const commands = matchesOf(own, filter).map(
      ({ nft }) => `nft insert rule ${family} ${table} ${name} ${nft} accept`,
    );
    if (commands.length === 0) return [];
    const effect = own.needsInput ? 'tasks on other nodes are unreachable' : EFFECTS[hook];
    return [
      `chain ${name} of table ${family} ${table} drops traffic of ${own.of} (${effect}); run these commands, and add the rules to the file that defines the table: ${commands.join('; ')}`,
    ];
  });
  return [...new Set(warnings)];
}

/**
 * Splits Shoal's link patterns, in firewalld's syntax, into those that are in a zone and those that are not. firewalld
 * rejects traffic from links without a zone. A link that the administrator put in a zone stays there. Both lists are
 * empty if firewalld is not running.
 */
export function linksInZones(
  filters: readonly FirewallFilter[],
  { patterns } = OVERLAY_LINKS,
): { zoned: string[]; zoneless: string[] } {
  const firewalld = filters.find(({ table }) => table === FIREWALLD_TABLE);
  if (firewalld === undefined) return { zoned: [], zoneless: [] };
  const written = (isZoned: boolean) =>
    patterns
      .filter((pattern) => names(firewalld.text, pattern) === isZoned)
      .map((pattern) => pattern.replace('*', '+'));
  return { zoned: written(true), zoneless: written(false) };
}

/**
 * Returns arguments for `firewall-cmd`. The `trusted` zone accepts everything, like the zone that Docker creates for
 * its bridges.
 */
export function zoneArguments(action: 'add' | 'remove', links: readonly string[]): string[] {
  return ['--zone=trusted', ...links.map((link) => `--${action}-interface=${link}`)];
}

export function firewalldWarning(links: readonly string[], reason: string, of: string): string {
  const command = `firewall-cmd --permanent ${zoneArguments('add', links).join(' ')}`;
  return `firewalld may reject traffic of ${of}, and its zones cannot be changed (${reason}); run: ${command} && firewall-cmd --reload`;
}

/** Reports whether an nft listing mentions any link that matches the pattern. */
function names(text: string, pattern: string): boolean {
  return text.includes(`"${pattern.replace('*', '')}`);
}

function isIptables({ family, table, name, hook }: FirewallChain): boolean {
  return (family === 'ip' || family === 'ip6') && table === 'filter' && name === hook.toUpperCase();
}

/**
 * Reports whether a chain can drop packets. A jump counts too, except in FORWARD, where accept rules would bypass the
 * administrator's restrictions of published ports.
 */
function blocksTraffic({ hook, policy, text }: FirewallFilter): boolean {
  if (hook !== 'forward' && /\b(jump|goto) /.test(text)) return true;
  return policy === 'drop' || /\b(drop|reject|REJECT)\b/.test(text.replace(/policy \w+;/, ''));
}

/** Parses rules into the form that Shoal writes them in, by normalizing whitespace and removing counters. */
function rulesOf(listing: string): { text: string; handle: string }[] {
  return listing.split('\n').flatMap((line) => {
    const rule = line.trim().replaceAll(/\s+/g, ' ');
    const [, text = '', handle = ''] = /^(.*) # handle (\d+)$/.exec(rule) ?? [];
    return text === '' ? [] : { text: text.replace(/counter packets \d+ bytes \d+ /, ''), handle };
  });
}
