// Reads the stored values of the stacks whose volumes are restored, and waits until their databases have the current passwords.

import type { ServiceSpecJson } from '../../../shared/docker/api/service-spec.ts';
import type { ValueHistoryJson } from '../../../shared/docker/api/stack-values.ts';
import { STACK_LABEL } from '../../../shared/labels/names.ts';
import { readValues } from '../../../shared/project/values/stored.ts';
import { type Engine, EngineError } from '../../engine/io/engine.ts';
import { interruptible } from '../../follow/io/interruptible.ts';
import { warn } from '../../output/io/output.ts';
import { reportAccounts, settledAccounts } from '../../stack/passwords/accounts.ts';

/** `services` are those of the stack that mount a restored volume. */
export type RestoredStack = Readonly<{
  stack: string;
  services: readonly string[];
  history: ValueHistoryJson;
}>;

export async function readRestoredStacks(
  engine: Engine,
  affected: readonly ServiceSpecJson[],
): Promise<RestoredStack[]> {
  const found: RestoredStack[] = [];
  for (const [stack, specs] of Map.groupBy(affected, ({ Labels }) => Labels?.[STACK_LABEL])) {
    if (!stack) continue;
    const values = await readValues(engine, stack).catch((error: unknown) => {
      if (!(error instanceof EngineError)) throw error;
      warn(`cannot check whether the values of stack ${stack} have changed: ${error.message}`);
    });
    if (values?.History)
      found.push({ stack, services: specs.map(({ Name }) => Name), history: values.History });
  }
  return found;
}

/** Waits for the accounts whose variables have ever changed. Throws if one of them does not get its current password. */
export async function awaitPasswords(
  engine: Engine,
  stacks: readonly RestoredStack[],
): Promise<void> {
  const errors: string[] = [];
  for (const { stack, services, history } of stacks) {
    const isRestored = ({ Service }: Readonly<{ Service: string }>) => services.includes(Service);
    const isChanged = ({ Variables }: Readonly<{ Variables: readonly string[] }>) =>
      Variables.length === 0 || history.Changes.some(({ Name }) => Variables.includes(Name));
    if (!history.Accounts.some((one) => isRestored(one) && isChanged(one))) continue;
    const accounts = await interruptible(
      engine,
      (signal) =>
        settledAccounts(engine, stack, (one) => isRestored(one) && isChanged(one), signal),
      () => 'the volumes are restored, and Shoal continues to set the passwords of their databases',
    );
    errors.push(...reportAccounts(accounts));
  }
  if (errors.length > 0) throw new Error(`the volumes are restored, but ${errors.join('\n')}`);
}
