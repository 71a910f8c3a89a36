/**
 * Derives the project's addresses from `repository` in package.json, which is empty until the project has a public home.
 * As a program, it validates the setting and prints the address of the repository.
 */
import { readFileSync } from 'node:fs';

export const INSTALLER = 'install.sh';

/** Each address is empty if the setting is empty. */
export type Addresses = Readonly<{
  repository: string;
  /** The directory with the files of this version's release, with a final slash. */
  release: string;
  /** The installer of the latest release. */
  installer: string;
}>;

type Manifest = Readonly<{ version: string; repository?: string | Readonly<{ url: string }> }>;

/** The addresses appear in shell scripts, so they have no special characters. Plain HTTP is for tests. */
const REPOSITORY = /^(https:\/\/[\w.-]+|http:\/\/127\.0\.0\.1)(:\d+)?(\/[\w.-]+)+$/;

export function projectAddresses({ version, repository = '' }: Manifest = manifest()): Addresses {
  const setting = typeof repository === 'string' ? repository : repository.url;
  if (setting === '') return { repository: '', release: '', installer: '' };
  // `npm pkg fix` converts an address to the form git+URL.git.
  const url = setting.replace(/^git\+|(\.git)?\/?$/g, '');
  if (!REPOSITORY.test(url)) {
    throw new Error(
      `invalid "repository" in package.json: expected https://HOST/OWNER/NAME, but found "${setting}"`,
    );
  }
  return {
    repository: url,
    release: `${url}/releases/download/v${version}/`,
    installer: `${url}/releases/latest/download/${INSTALLER}`,
  };
}

export function manifest(): Manifest {
  return JSON.parse(readFileSync(new URL('../package.json', import.meta.url), 'utf8'));
}

if (import.meta.main) {
  try {
    console.log(projectAddresses().repository);
  } catch (error) {
    console.error((error as Error).message);
    process.exitCode = 1;
  }
}
