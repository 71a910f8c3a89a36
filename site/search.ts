// Tunes the search for questions in plain English. VitePress sends each function to the browser as source text, so a
// function that the browser calls cannot refer to anything outside of itself.
import { KEYWORDS } from './keywords.ts';
import { addressOf, tasksOf } from './pages.ts';

type Section = Readonly<{ id: string; title: string; titles: readonly string[]; text: string }>;

/** Splits text into words. Terms that people write as either one word or two become one word. */
export function tokenize(text: string): string[] {
  return text
    .toLowerCase()
    .replace(/&#?\w+;/g, (entity) => (entity === '&#39;' ? "'" : ' '))
    .replace(/\b(?:can|won|\w+n)['’]t\b|\bcannot\b/g, 'not')
    .replace(/['’](?:s|m|re|ve)\b/g, '')
    .replace(/\b(back|roll|set|start|clean)(?:s|ed|ing|ting)? (up|back)\b/g, '$1$2')
    .replace(/\b(log|sign)[ -]in\b/g, 'login')
    .replace(/\btime[sd]? out\b/g, 'timeout')
    .replace(/\blets? encrypt\b/g, 'letsencrypt')
    .replace(
      /\b(health|time|host|web|shut|fail|one|non|auto)[ -](check|zone|name|socket|down|over|off|root|scal)/g,
      '$1$2',
    )
    .split(/[^\p{L}\p{N}]+/u);
}

/** Drops the words that every question has, replaces synonyms, and reduces the result to a stem. */
export function processTerm(term: string): string | null {
  const word = term.toLowerCase();
  const common =
    /^(a|about|am|an|and|any|are|as|at|be|been|best|but|by|can|could|did|do|does|for|from|get|gets|has|have|how|i|if|in|into|is|it|its|just|let|like|make|me|my|need|of|on|or|our|please|possible|s|should|so|some|that|the|their|them|there|these|they|this|to|use|using|via|want|was|way|we|what|when|which|why|will|with|would|you|your)$/;
  if (common.test(word)) return null;
  const stemOf = (form: string) =>
    form
      .replace(/(?<=..)(ies|ied)$/, 'y')
      .replace(/(?<=..[^s])s$/, '')
      .replace(/(?<=....)(ing|ed|ment|ion|ly)$|(?<=..[^e])(ing|ed)$/, '')
      .replace(/(?<=...)e$/, '')
      .replace(/(?<=..)([gnpt])\1$/, '$1');
  // The first word of each group is the term that the manual uses.
  const synonyms = [
    'node server machine vps vm',
    'container pod',
    'app application',
    'site website',
    'certificate cert ssl tls',
    'environment env',
    'variable var',
    'database db',
    'postgresql postgres',
    'mariadb mysql',
    'directory folder dir',
    'memory ram',
    'repository repo',
    'config configuration configure',
    'authentication auth authenticate',
    'dashboard ui gui panel',
    'alert notification notify',
    'manager master',
    'remove delete destroy',
    'several multiple multi',
    'automatic automatically auto',
    'show see view',
    'kubernetes k8s k3s',
    'allowlist whitelist',
    'shell bash',
    'exec execute',
    'smb cifs samba',
    'yaml yml',
    'maximum max',
    'minimum min',
    'raise increase',
    'connect communicate communication talk',
    'publish expose',
    'deploy redeploy',
    'fail failure',
  ];
  const stem = stemOf(word);
  // Comparing the first letters avoids computing the stems of all synonyms for every word of the manual.
  const isForm = (synonym: string) => synonym[0] === stem[0] && stemOf(synonym) === stem;
  const [standard] =
    synonyms.map((group) => group.split(' ')).find((group) => group.some(isForm)) ?? [];
  return standard === undefined ? stem : stemOf(standard);
}

/** Lowers the weight of the stems that occur in questions about any topic. */
export function boostTerm(stem: string): number {
  const generic =
    /^(shoal|docker|swarm|cluster|container|servic|app|nod|run|work|setup|set|add|creat|enabl|support|one|new|all|other|another|not|no|only|after|without|show|chang|config)$/;
  return generic.test(stem) ? 0.4 : 1;
}

/** Ranks the introductory pages and the guides above the reference, and all of them above the project's history and internals. */
export function boostDocument(id: string): number {
  // The index only has links. Its entries count for the sections that they link to.
  if (id.includes('/docs/#')) return 0;
  if (/CHANGELOG|CONTRIBUTING|performance|architecture|versions/.test(id)) return 0.3;
  return /\/(guides|examples)\/|\/(concepts|tutorial)\.html|\/#/.test(id) ? 2 : 1;
}

/**
 * Returns the options of MiniSearch. `index` is the text of docs/README.md, and `base` is the site's base path. Each
 * section gets the additional field `keywords`, with its title, its keywords and the index's tasks that link to it.
 */
export function searchSettings(index: string, base: string) {
  const phrases = [
    ...tasksOf(index),
    ...Object.entries(KEYWORDS).map(([link, text]) => ({ link, text })),
  ].map(({ link, text }) => ({ address: addressOf(link), text }));
  // Only the build calls this function, so it can refer to the phrases.
  const extractField = (section: Section, field: string) => {
    if (field !== 'keywords') return section[field as keyof Section];
    const address = `/${section.id.slice(base.length)}`;
    // A link without an anchor leads to the page's first section.
    const page = section.titles.length === 0 ? address.replace(/#.*/, '') : undefined;
    const own = phrases.filter((phrase) => phrase.address === address || phrase.address === page);
    return [section.title, ...own.map(({ text }) => text)].join('\n');
  };
  return {
    options: {
      fields: ['title', 'titles', 'keywords', 'text'],
      extractField,
      tokenize,
      processTerm,
    },
    searchOptions: {
      boost: { title: 2, titles: 1.5, keywords: 4, text: 2 },
      boostDocument,
      boostTerm,
      // Only the last word can be incomplete.
      prefix: (_stem: string, position: number, stems: string[]) => position === stems.length - 1,
      fuzzy: (stem: string) => (stem.length > 6 ? 1 : false),
      weights: { fuzzy: 0.2, prefix: 0.2 },
    },
  };
}
