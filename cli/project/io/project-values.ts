import { readValues } from '../../../shared/project/values/stored.ts';
import type { Engine } from '../../engine/io/engine.ts';
import type { ProjectFlags } from '../project-flags.ts';
import { deployedStack } from './deployed-stack.ts';
import type { ProjectFiles, ValueOptions } from './read-project.ts';
import { projectFiles } from './selected-project.ts';

type Selection = Readonly<{
  flags: ProjectFlags & Readonly<{ profile?: readonly string[] | undefined }>;
  rest: readonly string[];
}> &
  Pick<ValueOptions, 'isCheckout' | 'onMissing'>;

/** Reads the project that a command line selects, with the stored values of the stack to which it is deployed. */
export async function projectWithValues(
  engine: Pick<Engine, 'get'>,
  { flags, rest, isCheckout, onMissing }: Selection,
): Promise<Readonly<{ source: ProjectFiles; stack: string }>> {
  let stack = '';
  const source = await projectFiles(flags, flags.profile, {
    isCheckout,
    onMissing,
    async storedValues(project) {
      stack = await deployedStack(engine, project, flags, rest);
      return readValues(engine, stack);
    },
  });
  return { source, stack };
}
