import { BRIDGE_TABLE, HOST_INNER_ADDRESS, HOST_LINK_PREFIX, HOST_TABLE } from './names.ts';

// Filters of other tools in the host's namespace. A packet must pass the base chains of all tables: one that drops
// ends it, whatever ours say. iptables' own chains get rules that let ours pass, as Docker does it (its FORWARD has
// the policy DROP, ufw's too), and firewalld gets our links in a zone that accepts. Where they pass, our own table judges
// them. Native nftables tables belong to the administrator: what is missing there is said, with the command.

/** Hooks whose filters can be in our way. */
export type ForeignHook = 'forward' | 'input';

/** A base chain of another tool. */
export type ForeignChain = Readonly<{
  family: string;
  table: string;
  name: string;
  hook: ForeignHook;
  policy: string;
}>;

/** A base chain with what stands in it; for firewalld, in its whole table. */
export type ForeignFilter = ForeignChain & Readonly<{ text: string }>;

/** Links of ours that a filter must let pass; names of interfaces, or beginnings that end in `*`. */
export type OwnLinks = Readonly<{
  patterns: readonly string[];
  /** Earlier versions added input rules for a DNS server at this address. These rules are only ever removed. */
  legacyDnsAddress: string;
  /** Whose traffic it is, for people to read. */
  of: string;
}>;

/** Of the cluster's networks. */
export const OVERLAY_LINKS: OwnLinks = {
  patterns: [`${HOST_LINK_PREFIX}*`],
  legacyDnsAddress: HOST_INNER_ADDRESS,
  of: 'services',
};

const FIREWALLD_TABLE = 'firewalld';
/** Where administrators put their rules for containers. Docker evaluates it first; where no Docker does, we do. */
const DOCKER_USER = 'DOCKER-USER';
const USER_JUMP = `jump ${DOCKER_USER}`;

/** iptables and ip6tables have a table each. */
const IPTABLES_FAMILIES = ['ip', 'ip6'] as const;
export type IptablesFamily = (typeof IPTABLES_FAMILIES)[number];

type Match = Readonly<{ nft: string; legacy: readonly string[] }>;
type Hooked = Readonly<{ family: string; hook: ForeignHook }>;

function matchesOf(
  { patterns, legacyDnsAddress }: OwnLinks,
  { family, hook }: Hooked,
): readonly Match[] {
  return patterns.flatMap((pattern) => {
    const legacy = pattern.replace('*', '+');
    if (hook === 'input') {
      if (family === 'ip6') return [];
      return {
        nft: `iifname "${pattern}" ip daddr ${legacyDnsAddress}`,
        legacy: ['-d', `${legacyDnsAddress}/32`, '-i', legacy],
      };
    }
    return [
      { nft: `iifname "${pattern}"`, legacy: ['-i', legacy] },
      { nft: `oifname "${pattern}"`, legacy: ['-o', legacy] },
    ];
  });
}

/** The base chains in the output of `nft -j list chains` that may be in our way. */
export function foreignChains(json: string): ForeignChain[] {
  const { nftables = [] } = JSON.parse(json) as {
    nftables?: { chain?: Record<string, unknown> }[];
  };
  return nftables.flatMap(({ chain }) => {
    if (chain === undefined || chain.type !== 'filter') return [];
    const { family, table, name, hook, policy } = chain;
    if (hook !== 'forward' && hook !== 'input') return [];
    if (table === HOST_TABLE || table === BRIDGE_TABLE) return [];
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

/** Where iptables' filter has the administrator's chain, from the same output. */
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

/** The `nft` command that shows what decides whether the chain lets us pass; undefined: it cannot be in our way. */
export function listCommand(chain: ForeignChain): string | undefined {
  const { family, table, name, policy } = chain;
  if (table === FIREWALLD_TABLE) return `list table ${family} ${table}`;
  if (!isIptables(chain) && policy !== 'drop') return undefined;
  return `list chain ${family} ${table} ${name}`;
}

/**
 * `nft` commands for iptables' chains, whose texts were listed with handles: let us pass where they do not, but first
 * send what is ours through the administrator's chain.
 */
export function passCommands(
  filters: readonly ForeignFilter[],
  userFamilies: readonly string[] = [],
  own = OVERLAY_LINKS,
): string[] {
  const forward = filters.filter((filter) => isIptables(filter) && filter.hook === 'forward');
  const commands = forward.flatMap((filter) => {
    const rules = rulesOf(filter.text);
    const plan = passPlan(
      rules.map(({ text }) => text),
      matchesOf(own, filter).map(({ nft }) => ({
        accept: `${nft} accept`,
        jump: `${nft} ${USER_JUMP}`,
      })),
      {
        generalJump: USER_JUMP,
        userChain: userFamilies.includes(filter.family),
        isInTheWay: isInTheWay(filter),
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
  // iptables makes its own chains when it needs them.
  const unmade = userFamilies.filter((family) => !forward.some((each) => each.family === family));
  const made = unmade.flatMap((family) => [
    `add chain ${family} filter FORWARD { type filter hook forward priority 0; policy accept; }`,
    ...matchesOf(own, { family, hook: 'forward' }).map(
      ({ nft }) => `add rule ${family} filter FORWARD ${nft} counter ${USER_JUMP}`,
    ),
  ]);
  return [...commands, ...made];
}

/** `nft` commands that take the rules away again. */
export function unpassCommands(filters: readonly ForeignFilter[], own = OVERLAY_LINKS): string[] {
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

/** Arguments of `iptables-legacy`, or `ip6tables-legacy`, for each rule that is missing, from the output of its `-S`. */
export function legacyPassCommands(
  listing: string,
  own = OVERLAY_LINKS,
  family: IptablesFamily = 'ip',
): string[][] {
  const lines = listing.split('\n').map((line) => line.trim());
  const prefix = '-A FORWARD ';
  const rules = lines.flatMap((line) => (line.startsWith(prefix) ? line.slice(prefix.length) : []));
  const drops = rules.some((rule) => / -j (DROP|REJECT)\b/.test(` ${rule}`));
  const plan = passPlan(
    rules,
    matchesOf(own, { family, hook: 'forward' }).map(({ legacy }) => ({
      accept: `${legacy.join(' ')} -j ACCEPT`,
      jump: `${legacy.join(' ')} -j ${DOCKER_USER}`,
    })),
    {
      generalJump: `-j ${DOCKER_USER}`,
      userChain: lines.includes(`-N ${DOCKER_USER}`),
      isInTheWay: drops || lines.includes('-P FORWARD DROP'),
    },
  );
  const place = plan.after === undefined ? 1 : plan.after + 2;
  const insert = (at: number) => (rule: string) => [
    '-I',
    'FORWARD',
    String(at),
    ...rule.split(' '),
  ];
  return [...plan.accepts.map(insert(place)), ...plan.jumps.map(insert(1))];
}

/** Arguments of the same that take the rules away again. */
export function legacyUnpassCommands(
  listing: string,
  own = OVERLAY_LINKS,
  family: IptablesFamily = 'ip',
): string[][] {
  const lines = new Set(listing.split('\n').map((line) => line.trim()));
  return (['forward', 'input'] as const).flatMap((hook) => {
    const chain = hook.toUpperCase();
    return matchesOf(own, { family, hook }).flatMap(({ legacy }) =>
      ['ACCEPT', DOCKER_USER].flatMap((target) => {
        const rule = [...legacy, '-j', target];
        return lines.has(`-A ${chain} ${rule.join(' ')}`) ? [['-D', chain, ...rule]] : [];
      }),
    );
  });
}

type PassPlan = Readonly<{
  /** Missing rules that let us pass, and the place of the rule they follow; none: at the top. */
  accepts: readonly string[];
  after: number | undefined;
  /** Missing rules for the top, above those. */
  jumps: readonly string[];
}>;

/**
 * What one chain lacks. The administrator's rules count only if they come before ours; a jump that others made for all
 * traffic is enough where it does.
 */
function passPlan(
  rules: readonly string[],
  own: readonly Readonly<{ accept: string; jump: string }>[],
  known: Readonly<{ generalJump: string; userChain: boolean; isInTheWay: boolean }>,
): PassPlan {
  const accepts = new Set(own.map(({ accept }) => accept));
  const jumps = new Set(own.map(({ jump }) => jump));
  const firstAccept = rules.findIndex((rule) => accepts.has(rule));
  const general = rules.indexOf(known.generalJump);
  const isGeneral = general >= 0 && (firstAccept < 0 || general < firstAccept);
  const lastJump = rules.findLastIndex((rule) => jumps.has(rule));
  const after = lastJump >= 0 ? lastJump : isGeneral ? general : undefined;
  const missing = (rule: string) => (rules.includes(rule) ? [] : [rule]);
  return {
    accepts: known.isInTheWay ? own.flatMap(({ accept }) => missing(accept)) : [],
    after,
    jumps: known.userChain && !isGeneral ? own.flatMap(({ jump }) => missing(jump)) : [],
  };
}

/** What the administrator has to know of chains that we leave alone; one sentence for each. */
export function foreignWarnings(filters: readonly ForeignFilter[], own = OVERLAY_LINKS): string[] {
  const warnings = filters.flatMap((filter) => {
    const { family, table, name, hook, text } = filter;
    if (hook !== 'forward' || isIptables(filter) || table === FIREWALLD_TABLE) return [];
    // Whoever names our links there has thought of them.
    if (own.patterns.some((pattern) => names(text, pattern))) return [];
    const commands = matchesOf(own, filter).map(
      ({ nft }) => `nft insert rule ${family} ${table} ${name} ${nft} accept`,
    );
    return [
      `chain ${name} of table ${family} ${table} drops traffic of ${own.of} (published ports and the way out of containers do not work); run this, and add the rules to the file that makes the table: ${commands.join('; ')}`,
    ];
  });
  return [...new Set(warnings)];
}

/**
 * Our links, as firewalld writes them, that it has in a zone, and those that it has in none: it rejects what comes from
 * these. One that the administrator has put into a zone stays there. Neither where firewalld does not run.
 */
export function linksInZones(
  filters: readonly ForeignFilter[],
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

/** Arguments of `firewall-cmd`. The zone `trusted` accepts all, as the one that Docker makes for its bridges. */
export function zoneArguments(action: 'add' | 'remove', links: readonly string[]): string[] {
  return ['--zone=trusted', ...links.map((link) => `--${action}-interface=${link}`)];
}

export function firewalldWarning(links: readonly string[], reason: string, of: string): string {
  const command = `firewall-cmd --permanent ${zoneArguments('add', links).join(' ')}`;
  return `firewalld may reject traffic of ${of}, and its zones cannot be changed (${reason}): ${command} && firewall-cmd --reload`;
}

/** Whether a listing of nft has the links of this pattern, or some of them. */
function names(text: string, pattern: string): boolean {
  return text.includes(`"${pattern.replace('*', '')}`);
}

function isIptables({ family, table, name, hook }: ForeignChain): boolean {
  return (family === 'ip' || family === 'ip6') && table === 'filter' && name === hook.toUpperCase();
}

function isInTheWay({ policy, text }: ForeignFilter): boolean {
  return policy === 'drop' || /\b(drop|reject|REJECT)\b/.test(text.replace(/policy \w+;/, ''));
}

/** As we write them: iptables prints its own with other blanks, and all with counters. */
function rulesOf(listing: string): { text: string; handle: string }[] {
  return listing.split('\n').flatMap((line) => {
    const rule = line.trim().replaceAll(/\s+/g, ' ');
    const [, text = '', handle = ''] = /^(.*) # handle (\d+)$/.exec(rule) ?? [];
    return text === '' ? [] : { text: text.replace(/counter packets \d+ bytes \d+ /, ''), handle };
  });
}
