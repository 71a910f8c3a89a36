import { GitCredential, type GitSource } from '../../../shared/gen/shoal/v1/objects.ts';

/**
 * Returns the key and the token with which a stack reads `url`. A stack that starts to follow a repository copies them from
 * another stack of that repository, unless the server rejects them. A token in `given` always wins.
 */
export function credentialFor(
  source: GitSource,
  url: string,
  given: GitCredential,
  all: readonly GitSource[],
): GitCredential {
  const hasAccess = ({ settings, accessFailure }: GitSource) =>
    settings?.url === url && accessFailure?.kind !== 'denied';
  const holder = source.settings?.url === url ? source : all.find(hasAccess);
  const stored = (holder ?? source).credential ?? GitCredential.create();
  const { privateKey, publicKey } = stored.privateKey === '' ? given : stored;
  return { privateKey, publicKey, token: given.token || (holder ? stored.token : '') };
}
