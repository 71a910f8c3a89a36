import { resolveUser, type UserFiles } from '../../containers/runtime/spec/user.ts';

/**
 * Resolves a `--chown` or USER value to `UID:GID`, or returns '' for ''. A numeric user without a group is also used as
 * the GID.
 */
export function ownerIds(owner: string, files: UserFiles): string {
  if (owner === '') return '';
  const requested = /^\d+$/.test(owner) ? `${owner}:${owner}` : owner;
  const { uid, gid } = resolveUser(requested, [], files);
  return `${uid}:${gid}`;
}
