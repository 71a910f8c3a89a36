import { existsSync } from 'node:fs';
import { fileURLToPath } from 'node:url';

/** Returns the directory into which released-version.sh has extracted a release. Throws if it is missing. */
export function releasedVersion(commit: string): string {
  const directory = fileURLToPath(new URL(`../../.cache/versions/${commit}`, import.meta.url));
  if (existsSync(`${directory}/.complete`)) return directory;
  throw new Error(
    `this test needs the release ${commit}: run "git fetch --unshallow" in a shallow clone, and then "bash deploy/setup.sh --test"`,
  );
}
