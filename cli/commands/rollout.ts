import { retryConflicts } from '../../shared/async/retry-conflicts.ts';
import type { ServiceJson } from '../../shared/docker/api/swarm.ts';
import { oneArgument, UsageError } from '../command-line/arguments.ts';
import { command, type Group } from '../command-line/command.ts';
import { ALLOW_DOWNTIME } from '../command-line/downtime-flag.ts';
import type { Engine } from '../engine/io/engine.ts';
import { isConflict } from '../follow/io/repeat.ts';
import { printLine } from '../output/io/output.ts';
import { rollBackService } from '../service/io/change-service.ts';
import { followChange } from '../service/io/converge.ts';
import { DETACH } from './service.ts';

/** Sends a rollout action, such as `pause`, for the service named in `rest`. Returns the service name. */
async function sendAction(engine: Engine, rest: readonly string[], query: string): Promise<string> {
  const name = oneArgument(rest, 'a service');
  const send = async () => {
    const { ID, Version } = await engine.get<ServiceJson>(`/services/${encodeURIComponent(name)}`);
    await engine.post(`/services/${ID}/rollout?version=${Version.Index}&action=${query}`, {});
  };
  // The leader records the progress of the update in the service, which changes its version.
  await retryConflicts(send, { isConflict });
  return name;
}

const pause = command({
  name: 'pause',
  about: 'Pause the rolling update of a service',
  takes: 'SERVICE',
  examples: ['shoal rollout pause web'],
  async run({ engine, rest }) {
    printLine(`paused the update of ${await sendAction(engine, rest, 'pause')}`);
  },
});

const resume = command({
  name: 'resume',
  about:
    'Resume a rolling update that you have paused or that a failure has paused. The command also continues an update that is waiting for enough replicas to be ready',
  takes: 'SERVICE',
  flags: ALLOW_DOWNTIME,
  examples: ['shoal rollout resume web', 'shoal rollout resume db --allow-downtime'],
  async run({ engine, flags, rest }) {
    if (!flags['allow-downtime'])
      return printLine(`resumed the update of ${await sendAction(engine, rest, 'resume')}`);
    const name = await sendAction(engine, rest, 'allow-downtime');
    printLine(`the update of ${name} continues, even if that causes downtime`);
  },
});

const promote = command({
  name: 'promote',
  about:
    'Roll out a canary update to the remaining tasks of a service. A canary update pauses after the number of tasks in the label shoal.update-canary',
  takes: 'SERVICE',
  examples: ['shoal rollout promote web'],
  async run({ engine, rest }) {
    printLine(`promoted the update of ${await sendAction(engine, rest, 'promote')} to all tasks`);
  },
});

const abort = command({
  name: 'abort',
  about: 'Abort the update in progress and roll back the service',
  takes: 'SERVICE',
  flags: DETACH,
  waits: true,
  examples: ['shoal rollout abort web'],
  async run({ engine, flags, rest }) {
    const name = oneArgument(rest, 'a service');
    const service = await engine.getForUpdate<ServiceJson>(`/services/${encodeURIComponent(name)}`);
    const { ID, UpdateStatus } = service;
    if (!['updating', 'paused'].includes(UpdateStatus?.State ?? '')) {
      throw new UsageError(
        `service ${name} has no update in progress: to revert the last update, run "shoal service rollback ${name}"`,
      );
    }
    await rollBackService(engine, service);
    printLine(`aborted the update of ${name}`);
    if (!flags.detach) await followChange(engine, ID, 'rollback');
  },
});

export const rollout: Group = {
  name: 'rollout',
  about: "Control a service's rolling update",
  commands: [pause, resume, promote, abort],
};
