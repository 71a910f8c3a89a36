// `shoal env rotate` stores a new value, and releases it. The leader changes a database's password as part of that release.

import type { StringMap } from '../../../shared/docker/api/common.ts';
import { messageOf } from '../../../shared/errors.ts';
import { valueIn } from '../../../shared/project/compose/interpolate.ts';
import { readDeployed } from '../../../shared/project/edit/deployed.ts';
import type { PreparedEdit } from '../../../shared/project/edit/prepare-edit.ts';
import { formatsOf } from '../../../shared/project/edit/stored-values.ts';
import { runningSource } from '../../../shared/project/edit/value-changes.ts';
import { validVariables } from '../../../shared/project/edit/variables.ts';
import type { Finding } from '../../../shared/project/plan/findings.ts';
import { changesService } from '../../../shared/project/steps/release.ts';
import { noteOf } from '../../../shared/project/steps/release-limits.ts';
import { randomValue } from '../../../shared/project/values/io/random-value.ts';
import { withPassword } from '../../../shared/project/values/repeated-passwords.ts';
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
import { accountProblems, accountText, reportAccounts, settledAccounts } from './accounts.ts';
import { hasDatabasePassword } from './findings.ts';

type Rotation = Readonly<{ name: string; earlier: string; value: string }>;

export async function rotateValue(
  engine: Engine,
  stack: string,
  name: string,
  options: ApplyOptions,
): Promise<void> {
  const stored = await readValues(engine, stack);
  if (stored.Obstacle !== undefined) throw new Error(stored.Obstacle);
  if (stored.History === undefined)
    throw new Error('cannot rotate a value until all managers run Shoal 0.8.0: upgrade them');
  const deployed = await readDeployed(engine, stack);
  const source = runningSource(deployed);
  const value = randomValue(formatsOf(source).get(name) ?? DEFAULT_FORMAT);
  const wasStored = Object.hasOwn(stored.Variables, name);
  const earlier = valueIn(wasStored ? stored.Variables : (validVariables(source) ?? {}), name);
  if (earlier === undefined)
    throw new Error(
      printable(
        `stack ${stack} has no variable ${name}: see "shoal env". If only a secret or a service's env file has it, store its current value with "shoal env set ${name}" first`,
      ),
    );
  const rotation = { name, earlier, value };
  const isDatabase =
    stored.History.Accounts.some((one) => one.Variables.includes(name)) ||
    (!wasStored && deployed.live.some((spec) => hasDatabasePassword(spec, earlier)));
  if (!isDatabase && !stored.Generated.includes(name) && !options.consent.yes) {
    warn(
      `Shoal has not generated ${name}. If another system has issued it, a random value will not work there`,
    );
    if (!(await confirm(`Replace ${name}?`, '--yes'))) throw new Error('nothing was changed');
  }
  const repetitions = await chosenRepetitions(stored, rotation, options.consent.yes);
  const Variables = { [name]: value, ...repetitions };
  const names = Object.keys(Variables);
  const Rotated = names.filter((one) => Variables[one] === value);
  const prepared = await prepareValues(engine, stack, {
    ...stored,
    Variables: { ...stored.Variables, ...Variables },
    Legacy: (stored.Legacy ?? []).filter((other) => !names.includes(other)),
    Rotated: [...(stored.Rotated ?? []), ...Rotated],
  });
  const left = leftRepetitions(prepared.edit, stored, rotation);
  for (const message of left) warn(printable(message));
  if (left.length > 0 && !options.consent.yes && !(await confirm('Rotate anyway?', '--yes')))
    throw new Error('nothing was changed');
  let isStored = false;
  const store = async () => {
    const present = (await readValues(engine, stack)).Variables;
    const taken = names.find((one) => present[one] !== stored.Variables[one]);
    if (taken !== undefined)
      throw new Error(`${taken} has got another value in the meantime, so nothing was changed`);
    // The leader recognizes a database's password, and logs in, only with values that are or were stored.
    await changeValues(engine, stack, { Variables, Rotated, Replaced: { [name]: earlier } });
    isStored = true;
    printLine(printable(`Stored a new value of ${names.join(', ')} in stack ${stack}`));
  };
  const isPending = prepared.pending.some((one) => names.includes(one));
  if (!isPending || !prepared.edit.steps.some(changesService)) {
    await store();
    for (const warning of prepared.warnings) warn(printable(warning));
    return printLine('No service was updated. The next deployment applies the value');
  }
  const others = prepared.pending.filter((other) => !names.includes(other));
  if (others.length > 0)
    warn(printable(`the release also applies the pending ${others.join(', ')}`));
  try {
    await releaseValues(engine, prepared, {
      ...options,
      note: options.note ?? noteOf(`Rotate ${name}`),
      review: (findings) => requireApplied(findings, name),
      onAccepted: store,
    });
  } catch (error) {
    // The leader continues a release that this client no longer follows.
    if (!isStored || options.signal.aborted || error instanceof OutageError) throw error;
    await undoRotation(engine, stack, stored, { name, names }, options.signal).catch(
      (cause: unknown) =>
        warn(
          printable(
            `cannot undo the rotation: ${messageOf(cause)}. If "shoal env" shows ${name} as pending, "shoal env apply" completes the rotation`,
          ),
        ),
    );
    throw error;
  }
  if (options.detach) return;
  const accounts = await settledAccounts(
    engine,
    stack,
    (one) => one.Variables.includes(name),
    options.signal,
  );
  const problems = reportAccounts(accounts);
  if (problems.length > 0) throw new Error(problems.join('\n'));
}

/**
 * Returns the changed variables to their state in `before`, if `name` is the password of a database that the failed release
 * has left with its earlier password.
 */
async function undoRotation(
  engine: Engine,
  stack: string,
  before: StoredValues,
  { name, names }: Readonly<{ name: string; names: readonly string[] }>,
  signal: AbortSignal,
): Promise<void> {
  const accounts = await settledAccounts(engine, stack, () => true, signal);
  // An account whose password was in the project's files is listed only since the rotation.
  const isDatabase = accounts.some((one) => {
    const listed = before.History?.Accounts.find((old) => accountText(old) === accountText(one));
    return listed?.Variables.includes(name) ?? true;
  });
  if (!isDatabase || accounts.some((one) => one.Variables.includes(name)))
    return warn(`${name} keeps its new value. To complete the rotation, run "shoal env apply"`);
  const entries = Object.entries(before.Variables).filter(([one]) => names.includes(one));
  await changeValues(engine, stack, {
    Variables: Object.fromEntries(entries),
    Unset: names.filter((one) => !Object.hasOwn(before.Variables, one)),
  });
  warn(`the rotation was undone: ${name} has its earlier value`);
  for (const problem of accountProblems(accounts)) warn(problem);
}

/** Returns the other stored variables that the user wants to get the new value too, with that value. */
async function chosenRepetitions(
  { Variables }: StoredValues,
  { name, earlier, value }: Rotation,
  isConfirmed = false,
): Promise<StringMap> {
  const chosen: Record<string, string> = {};
  for (const [other, next] of Object.entries(withPassword(Variables, earlier, value))) {
    if (other === name) continue;
    const statement = printable(`${other} also has the current value of ${name}`);
    if (!isConfirmed) warn(statement);
    if (isConfirmed || (await confirm(printable(`Replace it in ${other} too?`), '--yes')))
      chosen[other] = next;
  }
  return chosen;
}

/** Returns a message for each service that would keep the earlier value in a variable that is not stored. */
function leftRepetitions(
  { specs }: PreparedEdit,
  { Variables }: StoredValues,
  { name, earlier, value }: Rotation,
): string[] {
  return specs.after.flatMap(({ Name, TaskTemplate }) => {
    const pairs = (TaskTemplate?.ContainerSpec?.Env ?? []).map((entry) => entry.split(/=(.*)/s));
    const own = pairs.filter(([key = '', text]) => text !== undefined && Variables[key] !== text);
    const names = Object.keys(withPassword(Object.fromEntries(own), earlier, value));
    return names.length > 0
      ? `${Name} keeps the current value of ${name} in ${names.join(', ')}, which the project's files set. If that is the same password, write \${${name}} there, and deploy first`
      : [];
  });
}

/** Throws if a database would ignore the new value. */
function requireApplied(findings: readonly Finding[], name: string): void {
  for (const finding of findings) {
    if (finding.code !== 'initialization-skipped' || finding.variables.length === 0) continue;
    throw new Error(
      printable(
        `cannot rotate ${name}: ${finding.service} applies ${finding.variables.join(', ')} only to an empty volume, and Shoal can change only the passwords of PostgreSQL, MariaDB and MySQL. Change it with the database's client, and then run "shoal env set ${name}" and "shoal env apply"`,
      ),
    );
  }
}
