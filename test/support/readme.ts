// The commands and the Compose file of the section "Deploy a site" in README.md.
import { readFileSync } from 'node:fs';

const README = readFileSync(new URL('../../README.md', import.meta.url), 'utf8');

export const [INIT = '', ADD = '', DEPLOY = '', STATUS = ''] =
  /^shoal cluster init .*?(?=\n```)/ms.exec(README)?.[0].split('\n') ?? [];
export const COMPOSE = /^```yaml\n(.*?)^```/ms.exec(README)?.[1] ?? '';
