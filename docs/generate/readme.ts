import { readFileSync } from 'node:fs';
import { projectAddresses } from '../../deploy/repository.ts';

const STEP = /^(1\. Install \[the client\]\(.*?\)\.) .*$/m;

/** Returns README.md with the step that installs the client. The installer replaces the clone once the project has an address. */
export function renderReadme({ installer } = projectAddresses()): string {
  const readme = readFileSync(new URL('../../README.md', import.meta.url), 'utf8');
  if (!STEP.test(readme)) throw new Error('README.md has no step "1. Install [the client]"');
  const method =
    installer === ''
      ? 'In a clone of this repository, run `npm run install-client`. It needs neither a compiler nor root.'
      : `Run \`curl -fsSL ${installer} | sh\`. It needs Node 22.14 or later, but not root.`;
  return readme.replace(STEP, `$1 ${method}`);
}
