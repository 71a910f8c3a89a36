import { execFileSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { fileURLToPath } from 'node:url';

/** Returns the directory of a release, which is extracted on first use. Throws if this clone lacks its commit. */
export function releasedVersion(commit: string): string {
  const directory = fileURLToPath(new URL(`../../.cache/versions/${commit}`, import.meta.url));
  const script = fileURLToPath(new URL('released-version.sh', import.meta.url));
  execFileSync('bash', [script, commit], { timeout: 600_000 });
  if (existsSync(`${directory}/.complete`)) return directory;
  throw new Error(
    `this test needs the release ${commit}: run "git fetch --unshallow" in a shallow clone`,
  );
}

/** The commit of `PREVIOUS_RELEASE`, from which the upgrade tests start. */
export const PREVIOUS_COMMIT = '6edf94598';
