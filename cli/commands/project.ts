// The short forms of stack and service commands, for the project in the working directory.

import { requireArguments, UsageError } from '../command-line/arguments.ts';
import { command } from '../command-line/command.ts';
import type { Engine } from '../engine/io/engine.ts';
import { argumentStack, resolveServices } from '../project/io/project.ts';
import type { ProjectFiles } from '../project/io/read-project.ts';
import { PROJECT_FLAGS } from '../project/project-flags.ts';
import { servicesIn } from '../project/stack-name.ts';
import { scalePair } from '../service/service-spec.ts';
import { scale as serviceScale } from './service.ts';
import { DEPLOY_FLAGS, deployStack, rollback as stackRollback } from './stack.ts';

export const deploy = command({
  name: 'deploy',
  about: 'Build and deploy the project in the current directory',
  takes: '[STACK]',
  flags: DEPLOY_FLAGS,
  waits: true,
  examples: ['shoal deploy', 'shoal deploy --prune', 'shoal deploy --environment staging'],
  run({ engine, flags, rest }) {
    return deployStack({ engine, flags, rest }, async (project, name) => {
      if (rest.length > 0) await rejectServiceName(engine, project, name);
    });
  },
});

export const rollback = command({
  name: 'rollback',
  about: 'Return the project to an earlier release. Volumes and secrets keep their content',
  takes: '[STACK]',
  flags: { ...stackRollback.flags, ...PROJECT_FLAGS },
  waits: true,
  examples: ['shoal rollback', 'shoal rollback --to 4'],
  async run({ engine, flags, rest }) {
    const stack = await argumentStack(engine, flags, rest);
    await stackRollback.run({ engine, flags, rest: [stack] });
  },
});

export const scale = command({
  name: 'scale',
  about: "Set the number of replicas for one or more of the project's services",
  takes: 'SERVICE=REPLICAS...',
  flags: { ...serviceScale.flags, ...PROJECT_FLAGS },
  waits: true,
  examples: ['shoal scale web=5', 'shoal scale web=5 worker=20'],
  async run({ engine, flags, rest }) {
    const pairs = requireArguments(rest, 'SERVICE=REPLICAS').map(scalePair);
    const services = await resolveServices(
      engine,
      flags,
      pairs.map(({ service }) => service),
    );
    const full = services.map(({ Spec }, index) => `${Spec.Name}=${pairs[index]?.replicas}`);
    await serviceScale.run({ engine, flags, rest: full });
  },
});

/**
 * Throws if the argument of `deploy` is a service of the project, as in `docker compose up web`. The command would
 * otherwise create a second stack with empty volumes.
 */
async function rejectServiceName(
  engine: Engine,
  project: ProjectFiles,
  stack: string,
): Promise<void> {
  if (stack === project.name || (await servicesIn(engine)(stack)).length > 0) return;
  if (!Object.hasOwn(project.load(undefined, stack).tree.services ?? {}, stack)) return;
  throw new UsageError(
    `"${stack}" is a service, but the argument of "deploy" is a stack: run "shoal deploy", which updates only the services that have changed. To create a stack with this name, use --stack ${stack}`,
  );
}
