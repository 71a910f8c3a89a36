import { ShoalError } from '../../../shared/errors.ts';
import { decodeText } from '../../../shared/text/decode.ts';
import { orMissing } from '../errors.ts';
import type { ClientSecrets } from '../types.ts';

export type GitAccess = Readonly<{
  /** Path of the client's SSH agent socket. */
  agent?: string | undefined;
  /** `Authorization` header for the repository's server. It is not sent to other servers that host submodules. */
  header?: Readonly<{ origin: string; value: string }>;
}>;

/**
 * Returns the client's credentials for a repository, taken from `--ssh default` or from the secrets that BuildKit uses
 * for Git.
 */
export async function gitAccess(
  url: string,
  client: ClientSecrets,
  signal: AbortSignal,
): Promise<GitAccess> {
  if (/^git:/i.test(url)) return {};
  if (!/^https?:/i.test(url))
    return { agent: await orMissing(client.sshSocket('default', signal)) };
  const { host, origin } = new URL(url);
  const ids = [`.${host}`, ''].flatMap((end) => [`GIT_AUTH_HEADER${end}`, `GIT_AUTH_TOKEN${end}`]);
  for (const id of ids) {
    const data = await orMissing(client.secret(id, signal));
    const text = data ? decodeText(data, `secret ${id}`).trim() : '';
    if (text === '') continue;
    if (!/^[ -~]+$/.test(text)) {
      throw new ShoalError(
        'invalid-argument',
        `invalid secret ${id}: the value must be a single line of ASCII text`,
      );
    }
    const isToken = id.startsWith('GIT_AUTH_TOKEN');
    return {
      header: { origin, value: isToken ? `Basic ${btoa(`x-access-token:${text}`)}` : text },
    };
  }
  return {};
}
