import { ShoalError } from '../../../shared/errors.ts';

/** A state of a repository, or a folder of it. */
export type GitSource = Readonly<{
  url: string;
  /** Branch, tag or commit; empty for the one that the repository shows first. */
  ref: string;
  /** Relative; empty for all. */
  folder: string;
}>;

const HAS_SCHEME = /^[a-z][a-z0-9+.-]*:\/\//i;
const SCHEMES = ['https:', 'http:', 'ssh:', 'git:'];
/** `git@host:path`: ssh without a scheme. */
const SHORT_SSH = /^\w[\w.-]*@\w[\w.-]*:./;

/**
 * Reads what Docker takes for a repository: `URL.git#ref:folder`, `git://`, `ssh://`, `git@host:path`, `github.com/owner/name`.
 * Undefined for all other texts, http(s) URLs without `.git` among them: these are files.
 */
export function parseGitUrl(text: string): GitSource | undefined {
  const mark = text.indexOf('#');
  const address = mark < 0 ? text : text.slice(0, mark);
  const url = address.startsWith('github.com/') ? `https://${address}` : address;
  if (!isRepository(address, url)) return undefined;
  const fragment = mark < 0 ? '' : text.slice(mark + 1);
  const colon = fragment.indexOf(':');
  const ref = colon < 0 ? fragment : fragment.slice(0, colon);
  const folder = (colon < 0 ? '' : fragment.slice(colon + 1)).replace(/^\/+|(?<!\/)\/+$/g, '');
  // Git would take it for an option, or for several refs.
  if (/^-|[\s:~^?*[\\]|\.\.|\p{Cc}/u.test(ref)) {
    throw new ShoalError('invalid-argument', `"${ref}" is not a valid git reference`);
  }
  return { url, ref, folder };
}

function isRepository(address: string, url: string): boolean {
  if (SHORT_SSH.test(address)) return true;
  if (!HAS_SCHEME.test(url) || !URL.canParse(url)) return false;
  const { protocol, pathname, hostname } = new URL(url);
  if (!SCHEMES.includes(protocol) || hostname.startsWith('-')) return false;
  const isWeb = protocol === 'http:' || protocol === 'https:';
  return !isWeb || address.startsWith('github.com/') || pathname.endsWith('.git');
}
