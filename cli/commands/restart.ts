import { longRunning } from '../../shared/model/service/restart.ts';
import { requireArguments } from '../command-line/arguments.ts';
import { command, type Flags } from '../command-line/command.ts';
import { requireStack, resolveServices, stackServices } from '../project/io/project.ts';
import { PROJECT_FLAGS } from '../project/project-flags.ts';
import { restartServices } from '../service/io/restart-services.ts';
import { YES_TO_PLAN } from '../stack/ask/review.ts';

const FLAGS = {
  detach: { short: 'd', about: 'Restart all services at once, and do not wait for the result' },
  recreate: {
    about:
      'Create new containers, without the files that the present ones have outside their mounts',
  },
  ...YES_TO_PLAN,
} as const satisfies Flags;

export const restart = command({
  name: 'restart',
  about: 'Restart some or all services of the project with a rolling update',
  takes: '[SERVICE...]',
  flags: { ...FLAGS, ...PROJECT_FLAGS },
  waits: true,
  examples: [
    'shoal restart',
    'shoal restart web worker',
    'shoal restart --recreate web',
    'shoal restart --stack shop web',
  ],
  async run({ engine, flags, rest }) {
    if (rest.length > 0)
      return restartServices(engine, await resolveServices(engine, flags, rest), flags);
    const stack = await requireStack(engine, flags);
    const services = longRunning(await stackServices(engine, stack));
    if (services.length === 0) throw new Error(`stack ${stack} has no running services`);
    await restartServices(engine, services, flags);
  },
});

export const serviceRestart = command({
  name: 'restart',
  about: 'Restart one or more services with a rolling update, or run jobs again',
  takes: 'SERVICE...',
  flags: FLAGS,
  waits: true,
  examples: ['shoal service restart shop_web'],
  async run({ engine, flags, rest }) {
    const services = await resolveServices(engine, {}, requireArguments(rest, 'a service'));
    await restartServices(engine, services, flags);
  },
});
