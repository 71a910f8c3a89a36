/** One challenge of a `WWW-Authenticate` header. The scheme and the parameter names are in lower case. */
export type RawChallenge = Readonly<{ scheme: string; parameters: ReadonlyMap<string, string> }>;

const TOKEN = "[!#$%&'*+.^_`|~0-9A-Za-z-]+";
/** Unquoted values may contain more than RFC 9110 allows, because some registries do not quote URLs. */
const PARAMETER = new RegExp(`(${TOKEN})\\s*=\\s*(?:"((?:[^"\\\\]|\\\\.)*)"|([^\\s,"]*))`, 'ys');
/**
 * Matches an authentication scheme. Schemes such as Negotiate are followed by an opaque value (token68 in RFC 9110)
 * instead of parameters.
 */
const SCHEME = new RegExp(`(${TOKEN})(?:\\s+[\\w.~+/-]+=*(?=\\s*(?:,|$)))?`, 'y');

/**
 * Parses all challenges of a `WWW-Authenticate` header (RFC 9110, section 11.6.1). Several headers are equivalent to their
 * values joined with commas. Malformed parts are skipped.
 */
export function parseChallenges(header: string): readonly RawChallenge[] {
  const challenges: { scheme: string; parameters: Map<string, string> }[] = [];
  let offset = 0;
  const take = (pattern: RegExp) => {
    pattern.lastIndex = offset;
    const match = pattern.exec(header);
    if (match !== null) offset = pattern.lastIndex;
    return match ?? [];
  };
  while (offset < header.length) {
    const [, name, quoted, plain = ''] = take(PARAMETER);
    if (name !== undefined) {
      const value = quoted?.replace(/\\(.)/gs, '$1') ?? plain;
      challenges.at(-1)?.parameters.set(name.toLowerCase(), value);
      continue;
    }
    const [, scheme] = take(SCHEME);
    if (scheme === undefined) offset += 1;
    else challenges.push({ scheme: scheme.toLowerCase(), parameters: new Map() });
  }
  return challenges;
}
