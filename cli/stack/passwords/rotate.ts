// `shoal env rotate` stores a new value, and releases it. The leader changes a database's password as part of that release.

import { readDeployed } from '../../../shared/project/edit/deployed.ts';
import { formatsOf } from '../../../shared/project/edit/stored-values.ts';
import { runningSource } from '../../../shared/project/edit/value-changes.ts';
import type { Finding } from '../../../shared/project/plan/findings.ts';
import { changesService } from '../../../shared/project/steps/release.ts';
import { noteOf } from '../../../shared/project/steps/release-limits.ts';
import { randomValue } from '../../../shared/project/values/io/random-value.ts';
import {
  changeValues,
  readValues,
  type StoredValues,
} from '../../../shared/project/values/stored.ts';
import { DEFAULT_FORMAT } from '../../../shared/project/values/x-generate.ts';
import { printable } from '../../../shared/text/text.ts';
import type { Engine } from '../../engine/io/engine.ts';
import { OutageError } from '../../follow/io/follow.ts';
import { printLine, warn } from '../../output/io/output.ts';
import { confirm } from '../../terminal/io/confirm.ts';
import { type ApplyOptions, prepareValues, releaseValues } from '../apply-values.ts';
import { accountText, reportAccounts, settledAccounts } from './accounts.ts';

/** The variables of the first start whose change the leader applies to an existing database. */
const CHANGED_BY_LEADER = /^(POSTGRES_|(MYSQL|MARIADB)_(ROOT_)?)PASSWORD(_FILE)?$/;

export async function rotateValue(
  engine: Engine,
  stack: string,
  name: string,
  options: ApplyOptions,
): Promise<void> {
  const stored = await readValues(engine, stack);
  const earlier = rotatedValue(stored, stack, name);
  const source = runningSource(await readDeployed(engine, stack));
  const value = randomValue(formatsOf(source).get(name) ?? DEFAULT_FORMAT);
  const prepared = await prepareValues(engine, stack, {
    ...stored,
    Variables: { ...stored.Variables, [name]: value },
    Legacy: (stored.Legacy ?? []).filter((other) => other !== name),
  });
  const isDatabase = stored.History?.Accounts.some(({ Variables }) => Variables.includes(name));
  if (!isDatabase && !stored.Generated.includes(name) && !options.consent.yes) {
    warn(
      `Shoal has not generated ${name}. If another system has issued it, a random value will not work there`,
    );
    if (!(await confirm(`Replace ${name}?`, '--yes'))) throw new Error('nothing was changed');
  }
  let isStored = false;
  const store = async () => {
    if ((await readValues(engine, stack)).Variables[name] !== earlier)
      throw new Error(`${name} has got another value in the meantime, so nothing was changed`);
    await changeValues(engine, stack, { Variables: { [name]: value }, Rotated: [name] });
    isStored = true;
    printLine(`Stored a new value of ${name} in stack ${stack}`);
  };
  if (!prepared.pending.includes(name) || !prepared.edit.steps.some(changesService)) {
    await store();
    for (const warning of prepared.warnings) warn(printable(warning));
    return printLine('No service was updated. The next deployment applies the value');
  }
  const others = prepared.pending.filter((other) => other !== name);
  if (others.length > 0)
    warn(printable(`the release also applies the pending ${others.join(', ')}`));
  try {
    await releaseValues(engine, prepared, {
      ...options,
      note: options.note ?? noteOf(`Rotate ${name}`),
      review: (findings) => findings.filter((one) => !isApplied(one, name)),
      onAccepted: store,
    });
  } catch (error) {
    // The leader continues a release that this client no longer follows.
    if (!isStored || options.signal.aborted || error instanceof OutageError) throw error;
    const accounts = await settledAccounts(engine, stack, () => true, options.signal);
    if (isDatabase && !accounts.some(({ Variables }) => Variables.includes(name))) {
      await changeValues(engine, stack, { Variables: { [name]: earlier } });
      warn(`the rotation was undone: ${name} has its earlier value`);
      for (const one of accounts.filter(({ State }) => State === 'pending'))
        warn(printable(`Shoal keeps trying to give ${accountText(one)} the earlier password`));
    } else warn(`${name} keeps its new value. To complete the rotation, run "shoal env apply"`);
    throw error;
  }
  if (options.detach) return;
  const accounts = await settledAccounts(
    engine,
    stack,
    ({ Variables }) => Variables.includes(name),
    options.signal,
  );
  const problems = reportAccounts(accounts);
  if (problems.length > 0) throw new Error(problems.join('\n'));
}

/** Returns the present value of a variable. Throws if it cannot be rotated. */
function rotatedValue({ Variables, Obstacle, History }: StoredValues, stack: string, name: string) {
  if (Obstacle !== undefined) throw new Error(Obstacle);
  if (History === undefined)
    throw new Error('cannot rotate a value until all managers run Shoal 0.8.0: upgrade them');
  const value = Object.hasOwn(Variables, name) ? Variables[name] : undefined;
  if (value !== undefined) return value;
  throw new Error(
    `stack ${stack} has no stored variable ${name}: see "shoal env". If it is in an env file, store it with "shoal env import .env" first`,
  );
}

/** Reports whether a finding is about a password that the leader changes. Throws if a database would ignore the new value. */
function isApplied(finding: Finding, name: string): boolean {
  if (finding.code !== 'initialization-skipped' || finding.variables.length === 0) return false;
  const ignored = finding.variables.filter((one) => !CHANGED_BY_LEADER.test(one));
  if (ignored.length === 0) return !finding.hasScripts;
  throw new Error(
    printable(
      `cannot rotate ${name}: ${finding.service} applies ${ignored.join(', ')} only to an empty volume, and Shoal can change only the passwords of PostgreSQL, MariaDB and MySQL. Change it with the database's client, and then run "shoal env set ${name}" and "shoal env apply"`,
    ),
  );
}
