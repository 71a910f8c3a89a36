import { ShoalError } from '../../../shared/errors.ts';

/** A revision of a Git repository, optionally limited to a subdirectory. */
export type GitSource = Readonly<{
  url: string;
  /** Branch, tag or commit. Empty for the default branch. */
  ref: string;
  /** Subdirectory relative to the repository root. Empty for the whole repository. */
  folder: string;
}>;

const HAS_SCHEME = /^[a-z][a-z0-9+.-]*:\/\//i;
const SCHEMES = ['https:', 'http:', 'ssh:', 'git:'];
/** Matches the scp-like SSH syntax `git@host:path`. */
const SHORT_SSH = /^\w[\w.-]*@\w[\w.-]*:./;

/**
 * Parses the repository URLs that Docker accepts: `URL.git#ref:folder`, `git://`, `ssh://`, `git@host:path` and
 * `github.com/owner/name`. Returns undefined for anything else, including http(s) URLs without `.git`, which refer to
 * files.
 */
export function parseGitUrl(text: string): GitSource | undefined {
  const mark = text.indexOf('#');
  const address = mark < 0 ? text : text.slice(0, mark);
  const url = address.startsWith('github.com/') ? `https://${address}` : address;
  if (!isRepository(address, url)) return undefined;
  const fragment = mark < 0 ? '' : text.slice(mark + 1);
  const colon = fragment.indexOf(':');
  const ref = colon < 0 ? fragment : fragment.slice(0, colon);
  const directory = (colon < 0 ? '' : fragment.slice(colon + 1)).replace(/^\/+|(?<!\/)\/+$/g, '');
  // Reject refs that Git would interpret as an option or as multiple refs.
  if (/^-|[\s:~^?*[\\]|\.\.|\p{Cc}/u.test(ref)) {
    throw new ShoalError('invalid-argument', `"${ref}" is not a valid git reference`);
  }
  return { url, ref, folder: directory };
}

function isRepository(address: string, url: string): boolean {
  if (SHORT_SSH.test(address)) return true;
  if (!HAS_SCHEME.test(url) || !URL.canParse(url)) return false;
  const { protocol, pathname, hostname } = new URL(url);
  if (!SCHEMES.includes(protocol) || hostname.startsWith('-')) return false;
  const isWeb = protocol === 'http:' || protocol === 'https:';
  return !isWeb || address.startsWith('github.com/') || pathname.endsWith('.git');
}
