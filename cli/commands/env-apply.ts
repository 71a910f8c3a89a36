import { isShoalError } from '../../shared/errors.ts';
import { changesService } from '../../shared/project/steps/release.ts';
import { noteOf } from '../../shared/project/steps/release-limits.ts';
import { printable } from '../../shared/text/text.ts';
import { type Call, command } from '../command-line/command.ts';
import type { Engine } from '../engine/io/engine.ts';
import { interruptible } from '../follow/io/interruptible.ts';
import { printHint, warn } from '../output/io/output.ts';
import { argumentStack } from '../project/io/project.ts';
import { PROJECT_FLAGS } from '../project/project-flags.ts';
import { type ApplyOptions, prepareValues, releaseValues } from '../stack/apply-values.ts';
import { PLAN_FLAGS } from '../stack/ask/review.ts';
import { releasesOf } from '../stack/history.ts';
import { NOTE, RELEASE_FLAGS, releaseTimeoutMs } from '../stack/release/flags.ts';
import { reportingOf } from '../stack/report/reporting.ts';
import { confirmOnTerminal, isAttended } from '../terminal/io/confirm.ts';
import { DETACH } from './service.ts';

export const APPLY_FLAGS = {
  ...PLAN_FLAGS,
  ...NOTE,
  ...RELEASE_FLAGS,
  ...DETACH,
  ...PROJECT_FLAGS,
};

export function applyOptions(
  flags: Call<typeof APPLY_FLAGS>['flags'],
): Omit<ApplyOptions, 'signal'> {
  return {
    consent: flags,
    note: flags.note && noteOf(flags.note),
    timeoutMs: releaseTimeoutMs(flags.timeout),
    allowDowntime: flags['allow-downtime'],
    allowSharedVolumes: flags['allow-shared-volumes'],
    detach: flags.detach ?? false,
    reporting: reportingOf(flags),
  };
}

export const applyValues = command({
  name: 'apply',
  about:
    'Release the version that a stack runs with its current stored values. The command needs neither the project nor the Git server, builds nothing, and never deploys another commit',
  takes: '[STACK]',
  flags: APPLY_FLAGS,
  waits: true,
  examples: ['shoal env apply', 'shoal env apply --stack shop'],
  async run({ engine, flags, rest }) {
    const options = applyOptions(flags);
    const prepared = await prepareValues(engine, await argumentStack(engine, flags, rest));
    await interruptible(engine, (signal) =>
      releaseValues(engine, prepared, { ...options, signal }),
    );
  },
});

/** On a terminal, offers to release the values that a command has just changed. With `isConfirmed`, it only names the next step. */
export async function offerApply(
  engine: Engine,
  stack: string,
  isConfirmed = false,
): Promise<void> {
  if (!isAttended()) return;
  if ((await releasesOf(engine, stack)).length === 0)
    return printHint('The services get the change with the next deployment.');
  const prepared = await prepareValues(engine, stack).catch((error: unknown) => {
    if (!isShoalError(error, 'failed-precondition')) throw error;
    return warn(error.message);
  });
  if (!prepared) return;
  const services = prepared.edit.steps.filter(changesService).map(({ name }) => name);
  const question = printable(`Apply the stored values now? This updates ${services.join(', ')}.`);
  if (services.length > 0 && !isConfirmed && (await confirmOnTerminal(question))) {
    const options = { consent: {}, detach: false, reporting: reportingOf({}) };
    return interruptible(engine, (signal) =>
      releaseValues(engine, prepared, { ...options, signal }),
    );
  }
  for (const warning of prepared.warnings) warn(printable(warning));
  printHint(
    services.length > 0
      ? `To release the change, run "shoal env apply --stack ${stack}".`
      : 'The change affects no running service.',
  );
}
