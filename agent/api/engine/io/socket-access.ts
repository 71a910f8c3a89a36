import { chmod, chown, readFile } from 'node:fs/promises';

/** As with Docker, members of this group have full control of the host. */
const GROUP = 'docker';

/** Grants access to a socket to root and, if it exists, to the group `docker`. */
export async function grantSocket(path: string): Promise<void> {
  const groups = await readFile('/etc/group', 'utf8').catch(() => '');
  const gid = groupId(groups, GROUP);
  if (gid !== undefined && process.getuid?.() === 0) await chown(path, 0, gid);
  // Until this point only root could connect, because the umask removes the write permission for everyone else.
  await chmod(path, 0o660);
}

function groupId(groups: string, name: string): number | undefined {
  const line = groups.split('\n').find((each) => each.startsWith(`${name}:`));
  const gid = Number(line?.split(':')[2] || Number.NaN);
  return Number.isInteger(gid) ? gid : undefined;
}
