// Reads and changes the stored values of a stack, and decides whether they outlive its removal.

import type { Caller } from '../../../shared/access/caller.ts';
import { can, denialReason } from '../../../shared/access/can.ts';
import { parseBackupName } from '../../../shared/backups/names.ts';
import { ShoalError } from '../../../shared/errors.ts';
import {
  StackValues,
  type StackValuesResponse,
  type UpdateStackValuesRequest,
  type ValueHistory,
} from '../../../shared/gen/shoal/v1/releases.ts';
import type { StoreAction } from '../../../shared/gen/shoal/v1/store.ts';
import { newId } from '../../../shared/ids.ts';
import { STACK_LABEL } from '../../../shared/labels/names.ts';
import { sameValue } from '../../../shared/model/equal.ts';
import { variableProblem } from '../../../shared/project/values/names.ts';
import { usableFeatures } from '../../../shared/version-gates/support.ts';
import { writableHostPaths } from '../../../shared/volumes/backup-coverage.ts';
import type { NodeReport } from '../../../shared/volumes/node-report.ts';
import type { ControlDeps } from '../../api/control/deps.ts';
import { invalid } from '../../model/errors.ts';
import { formerValues, valueChanges } from '../../model/services/former-values.ts';
import {
  utf8FilesOf,
  valueNames,
  valuesActions,
  valuesOf,
  valuesRemoval,
  valuesRevision,
} from '../../model/services/stack-values.ts';
import { checkFeature } from '../../model/version-gates.ts';
import type { ReadView } from '../../store/types.ts';
import { databaseAccounts } from '../passwords/plan.ts';
import { objectsOf } from './history.ts';
import { externalVolumes, type FoundVolume } from './stack-volumes.ts';

/** What the removal of a stack does with its values. `keptBecause` is undefined if it deletes them. */
export type ValuesFate = Readonly<{ names: readonly string[]; keptBecause: string | undefined }>;

/** The caller's scope must include the whole stack, by the prefix of its names or by its label. */
function subjectOf(stack: string) {
  return { kind: 'secret', name: `${stack}_`, labels: { [STACK_LABEL]: stack } } as const;
}

function denialOf(caller: Caller, stack: string): string | undefined {
  if (denialReason(caller, 'change', subjectOf(stack)) === undefined) return undefined;
  return `${caller.role} ${JSON.stringify(caller.name)} is not allowed to read or change the stored values of stack ${stack}: this requires the operator role, and a scope that includes the prefix ${stack}_`;
}

function historyOfValues(
  view: ReadView,
  stack: string,
  values = StackValues.create(),
): ValueHistory | undefined {
  if (!usableFeatures(view.all('node')).includes('password-rotation')) return undefined;
  const hasValues = valueNames(values).length > 0;
  return {
    changes: valueChanges(values),
    accounts: hasValues ? databaseAccounts(view, stack) : [],
  };
}

/** Returns undefined if the stack has no values, or only former ones. */
function presentValues(view: ReadView, stack: string): StackValues | undefined {
  const values = valuesOf(view, stack);
  return values && valueNames(values).length > 0 ? values : undefined;
}

/** A stack without values needs no permission, because every deployment and `stack diff` makes this call. */
export function readValues(view: ReadView, caller: Caller, stack: string): StackValuesResponse {
  const [values, denial] = [presentValues(view, stack), denialOf(caller, stack)];
  if (values && denial) throw new ShoalError('permission-denied', denial);
  return {
    values: values && { ...values, former: [], passwords: [] },
    history: historyOfValues(view, stack, values),
    utf8Copy: { data: Buffer.alloc(0), files: utf8FilesOf(view, stack) },
    revision: values ? valuesRevision(view, stack) : 0,
    obstacle: denial ?? '',
    hasVariableList: hasVariableList(view, values),
  };
}

/** A stack that uses the feature keeps it, because its services would otherwise lose variables. */
function hasVariableList(view: ReadView, values: StackValues | undefined): boolean {
  return (
    Boolean(values?.listed.length) || usableFeatures(view.all('node')).includes('variable-list')
  );
}

/** Applies a change to the current values, so that concurrent changes of other names stay. Call it under the control API's lock. */
export async function updateValues(
  { store, writer, random, clock }: ControlDeps,
  caller: Caller,
  { stack, set = StackValues.create(), unset, ifAbsent }: UpdateStackValuesRequest,
): Promise<void> {
  const denial = denialOf(caller, stack);
  if (denial) throw new ShoalError('permission-denied', denial);
  const problem = Object.entries(set.variables)
    .map(([name, value]) => variableProblem(name, value))
    .find(Boolean);
  if (problem) throw invalid(problem);
  if (valueNames(set).some((name) => !/^\P{Cc}{1,1024}$/u.test(name)))
    throw invalid('the name of a file or a registry must be one line of 1 to 1024 characters');
  if (set.rotated.length > 0) checkFeature(store, 'password-rotation');
  const before = valuesOf(store, stack) ?? StackValues.create();
  const taken = Object.keys(set.variables).filter(
    (name) =>
      Object.hasOwn(before.variables, name) && before.variables[name] !== set.variables[name],
  );
  if (ifAbsent && taken.length > 0)
    throw new ShoalError(
      'already-exists',
      `stack ${stack} has got another value for ${taken.join(', ')} in the meantime`,
    );
  // A deployment repeats the values that it has read, which must not change their reach.
  const names = Object.keys({ ...set.variables, ...set.files }).filter(
    (name) => !(ifAbsent && Object.hasOwn(before.variables, name)),
  );
  const after = merged(
    before,
    { ...set, listed: hasVariableList(store, before) ? names : [] },
    unset,
  );
  if (sameValue(before, after)) return;
  // The specs of the services still have the removed values, which must stay masked.
  const isUsed = valueNames(after).length + objectsOf(store, 'service', stack).length > 0;
  const replaced = set.former
    .filter(({ name }) => Object.hasOwn(set.variables, name))
    .map(({ name, value }) => [name, value.toString()]);
  const variables = { ...Object.fromEntries(replaced), ...before.variables };
  const former = isUsed ? formerValues({ ...before, variables }, after, clock.now()) : [];
  await writer.write(valuesActions(store, stack, { ...after, former }, newId(random)));
}

function merged(before: StackValues, set: StackValues, unset: readonly string[]): StackValues {
  const part = <T>(old: Record<string, T>, added: Record<string, T>) => ({
    ...Object.fromEntries(Object.entries(old).filter(([name]) => !unset.includes(name))),
    ...added,
  });
  const variables = part(before.variables, set.variables);
  const generated = [...new Set([...before.generated, ...set.generated])];
  return {
    ...before,
    variables,
    files: part(before.files, set.files),
    logins: part(before.logins, set.logins),
    generated: generated.filter((name) => Object.hasOwn(variables, name)),
    rotated: [...new Set([...before.rotated, ...set.rotated])].filter((name) =>
      Object.hasOwn(variables, name),
    ),
    imported: [...new Set([...before.imported, ...set.imported])],
    listed: [...new Set([...before.listed.filter((name) => !unset.includes(name)), ...set.listed])],
  };
}

/**
 * Returns what happens to the values if a stack with these volumes is removed. Returns undefined
 * if the stack has no values that the caller is allowed to change.
 */
export function valuesFate(
  view: ReadView,
  caller: Caller,
  stack: string,
  volumes: readonly FoundVolume[],
  reports: readonly NodeReport[],
  deletesVolumes = true,
): ValuesFate | undefined {
  const values = presentValues(view, stack);
  if (values === undefined || !can(caller, 'change', subjectOf(stack))) return undefined;
  const kept = volumes.find(({ keptBecause }) => keptBecause !== undefined || !deletesVolumes);
  const data = kept ? `volume ${kept.name}` : outsideDataOf(view, stack) || values.outsideData;
  const silent = reports.find(({ report }) => report === undefined);
  const backedUp = backedUpVolumes(view).find(
    (name) => name.startsWith(`${stack}_`) || volumes.some((one) => one.name === name),
  );
  const reasons = [
    data && `the data in ${data} can need them`,
    backedUp && `the backups of volume ${backedUp} can need them`,
    silent && `node ${silent.hostname} can have data that needs them`,
  ];
  return { names: valueNames(values), keptBecause: reasons.find(Boolean) };
}

/** Returns the actions on the values that accompany the removal of a stack. Compute them while its services still exist. */
export function valuesAfterRemoval(
  view: ReadView,
  stack: string,
  fate?: ValuesFate,
): StoreAction[] {
  const values = presentValues(view, stack);
  if (values === undefined || (fate !== undefined && fate.keptBecause === undefined))
    return valuesRemoval(view, stack);
  const outsideData = outsideDataOf(view, stack);
  return outsideData && values.outsideData === ''
    ? valuesActions(view, stack, { ...values, outsideData })
    : [];
}

/** Names a place with data of the stack that only its services reveal, or returns an empty string. */
function outsideDataOf(view: ReadView, stack: string): string {
  const [volume] = externalVolumes(view, stack);
  const [bind] = writableHostPaths(objectsOf(view, 'service', stack));
  return volume ? `volume ${volume}` : bind ? `host path ${bind.NameInFile}` : '';
}

/** Returns the volumes of which the schedule has stored a backup, including the deleted ones. */
function backedUpVolumes(view: ReadView): string[] {
  return [
    ...(view.cluster()?.backupStatus?.lastOfVolumes ?? []),
    ...[...view.all('location')].flatMap(({ deletion }) => deletion?.lastBackup || []),
  ].flatMap((name) => parseBackupName(name)?.volume || []);
}
