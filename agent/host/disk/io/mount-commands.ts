import { runChecked } from '../../../../shared/io/run-program.ts';

/** Unmounting an overlay syncs the file system below it, which can take minutes on a busy disk. */
const TIMEOUT_MS = 300_000;

export async function runMount(
  args: readonly string[],
  options: Readonly<{ cwd?: string }> = {},
): Promise<void> {
  await runChecked('mount', args, { ...options, timeoutMs: TIMEOUT_MS });
}

/** Detaches a mount and its submounts without accessing them. `mountPoint` must be the path in the mount table. */
export async function detach(mountPoint: string): Promise<void> {
  await runChecked('umount', ['--lazy', '--no-canonicalize', mountPoint], {
    timeoutMs: TIMEOUT_MS,
  });
}
