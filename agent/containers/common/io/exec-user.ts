import { runningUserFiles } from '../../runtime/io/user-files.ts';
import type { ContainerConfig, Runtime } from '../../runtime/types.ts';
import { resolveUser } from '../../runtime/user.ts';

/** Throws `invalid-argument` if the container does not have the user or group. Docker checks this when an exec is created. */
export async function checkExecUser(
  runtime: Pick<Runtime, 'withRoot'>,
  { id, groups }: ContainerConfig,
  user: string,
): Promise<void> {
  if (user === '') return;
  await runtime.withRoot(id, async (root) => resolveUser(user, groups, runningUserFiles(root)));
}
