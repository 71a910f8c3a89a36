import { composeFileOf, sourcesOf } from './project.ts';
import type { Session } from './session.ts';

/** Returns a seed's files and chores, and its failures with the command that repeats it. */
export function reportOf({ plan, transcript, failures }: Session): string {
  const { seed, project } = plan;
  const sources = Object.keys(sourcesOf(project));
  const files = project.isExample
    ? ['The files are those of examples/django.']
    : [composeFileOf(project), `Existing sources of binds: ${sources.join(', ') || 'none'}`];
  const outcome = [
    ...failures.map((text) => `FAILED: ${text}`),
    `To repeat it, run: npm run chores -- --from ${seed} --seeds 1`,
  ];
  return [`--- seed ${seed}`, ...files, '', ...transcript, '', ...outcome].join('\n');
}
