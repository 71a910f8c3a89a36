import { ShoalError } from '../../../../shared/errors.ts';
import type { OciUser } from './oci.ts';

/** Contents of an image's /etc/passwd and /etc/group. A missing file is an empty string. */
export type UserFiles = Readonly<{
  passwd: string;
  group: string;
  /** The text of a file that is mounted over /etc/passwd. As in Docker, it determines HOME but not the user. */
  mountedPasswd?: string | undefined;
}>;

type Entry = Readonly<{ name: string; id: number; fields: readonly string[] }>;

const MAX_ID = 2 ** 31 - 1;

/**
 * Resolves `name|uid[:group|gid]` as Docker does. Numeric IDs do not have to exist in the files. Without an explicit
 * group, the user also gets every group that lists it as a member. `groups` lists additional group names or IDs. Throws
 * `invalid-argument` with Docker's message for an unknown name.
 */
export function resolveUser(user: string, groups: readonly string[], files: UserFiles): OciUser {
  const [userPart = '', groupPart] = split(user);
  const passwd = parse(files.passwd);
  const group = parse(files.group);
  const asNumber = numeric(userPart);
  const known =
    userPart === ''
      ? passwd.find((entry) => entry.id === 0)
      : passwd.find((entry) => entry.name === userPart || entry.id === asNumber);
  if (known === undefined && userPart !== '' && asNumber === undefined) {
    throw new ShoalError(
      'invalid-argument',
      `unable to find user ${userPart}: no matching entries in passwd file`,
    );
  }
  const uid = known?.id ?? asNumber ?? 0;
  let gid = numeric(known?.fields[3] ?? '') ?? 0;
  const gids = new Set<number>();
  if (groupPart !== undefined) {
    gid = groupId(groupPart, group);
  } else if (known !== undefined) {
    for (const entry of group) {
      if ((entry.fields[3] ?? '').split(',').includes(known.name)) gids.add(entry.id);
    }
  }
  for (const extra of groups) gids.add(groupId(extra, group));
  return { uid, gid, additionalGids: [...new Set([gid, ...gids])] };
}

/** Returns the home directory of a user, or `/` if the user has no entry. */
export function homeOf(uid: number, passwd: string): string {
  return parse(passwd).find(({ id }) => id === uid)?.fields[5] ?? '/';
}

function split(user: string): [string, string | undefined] {
  const colon = user.indexOf(':');
  return colon < 0 ? [user, undefined] : [user.slice(0, colon), user.slice(colon + 1)];
}

function groupId(wanted: string, group: readonly Entry[]): number {
  const asNumber = numeric(wanted);
  const known = group.find((entry) => entry.name === wanted || entry.id === asNumber);
  const id = known?.id ?? asNumber;
  if (id === undefined) {
    throw new ShoalError(
      'invalid-argument',
      `unable to find group ${wanted}: no matching entries in group file`,
    );
  }
  return id;
}

function parse(text: string): Entry[] {
  return text.split('\n').flatMap((line) => {
    const fields = line.trim().split(':');
    const [name] = fields;
    const id = numeric(fields[2] ?? '');
    return name && !name.startsWith('#') && id !== undefined ? [{ name, id, fields }] : [];
  });
}

function numeric(text: string): number | undefined {
  if (!/^\d+$/.test(text)) return undefined;
  const value = Number(text);
  return value <= MAX_ID ? value : undefined;
}
