// Finds the passwords that a failed release has changed. Its undo keeps them, because the earlier ones may no longer work.

import type { InputResult, ServiceSpec } from '../../../shared/gen/shoal/v1/objects.ts';
import { STACK_LABEL } from '../../../shared/labels/names.ts';
import { databaseOfView, settingOf } from '../../../shared/project/plan/database-kinds.ts';
import { variablesOf } from '../../../shared/project/plan/service-view.ts';
import { viewOfStored } from '../../../shared/project/plan/stored-view.ts';
import { valuesOf } from '../../model/services/stack-values.ts';
import type { ReadView } from '../../store/types.ts';
import { objectsOf } from './history.ts';
import { heldInput, type Specs } from './undo-exceptions.ts';

/** A password before and after a release. */
type Rotation = readonly [earlier: string, current: string];

const PASSWORD_NAME =
  /(PASSWORD|PASSWD|PASSPHRASE|SECRET|TOKEN|(^|_)PASS|_PWD?|(ACCESS|API|APP|PRIVATE|SECRET)_?KEY)$/i;
const CONTEXT_LENGTH = 4;
/** A shorter password counts only as a whole value, because it can occur in a longer one by chance. */
const MIN_EMBEDDED_LENGTH = 8;
const URL_WITH_PASSWORD = /^(\w[\w+.:-]*:\/\/[^:/@]*):([^@/]+)(@[^/?]*)/;

/** Returns the current passwords of a stack, which are its generated values, its stored passwords and those of its databases. */
export function knownPasswords(view: ReadView, stack: string): string[] {
  const { variables = {}, generated = [] } = valuesOf(view, stack) ?? {};
  const stored = Object.entries(variables).flatMap(([name, value]) =>
    generated.some((one) => one === name) || PASSWORD_NAME.test(name) ? value : [],
  );
  const specs = objectsOf(view, 'service', stack).flatMap(({ spec }) => spec ?? []);
  const names = specs.flatMap(databaseNames);
  return [...stored, ...specs.flatMap(databasePasswords)].filter(
    (password) => password !== '' && !names.includes(password),
  );
}

function databasePasswords(spec: ServiceSpec): string[] {
  const service = viewOfStored(spec);
  if (databaseOfView(service) === undefined) return [];
  const names = [...variablesOf(service).keys()].filter((name) => PASSWORD_NAME.test(name));
  return [...names, '--requirepass'].flatMap((name) => settingOf(service, name) ?? []);
}

/** Returns the host name of a database and its other settings. A password such as `postgres` is often one of these too. */
function databaseNames(spec: ServiceSpec): string[] {
  const service = viewOfStored(spec);
  const database = databaseOfView(service);
  if (database === undefined) return [];
  return [
    spec.name.slice(`${spec.labels[STACK_LABEL]}_`.length),
    ...(database.client?.words ?? []),
    ...[...variablesOf(service)].flatMap(([name, value]) =>
      /_(USER|USERNAME|DB|DATABASE)$/.test(name) ? value : [],
    ),
  ];
}

/**
 * Returns the earlier specs with the passwords that the services have now. A variable, an argument or a health check that
 * contains such a password keeps its current value. `known` is the result of `knownPasswords`.
 */
export function withRotatedPasswords(
  earlier: Specs,
  currentOf: (name: string) => ServiceSpec | undefined,
  known: readonly string[],
): Readonly<{ specs: Specs; held: InputResult[] }> {
  const pairs = [...earlier].flatMap(([name, spec]) => {
    const [before, now] = [spec?.task?.container, currentOf(name)?.task?.container];
    return spec?.task && before && now ? [{ name, spec, task: spec.task, before, now }] : [];
  });
  const rotations = pairs.flatMap(({ before, now }) =>
    rotationsIn(variablesOf(before), variablesOf(now)),
  );
  const isRotated = (before: string, now: string) =>
    rotations.some((one) => isReplacement(before, now, one));
  const isKept = (before: string, now: string) =>
    isRotated(before, now) || known.some((one) => hasGained(before, now, one));
  // Only its position shows which word a known password has replaced.
  const keptWords = (before: string[], now: string[] = []) =>
    before.map((word, at) => {
      const replaces = (one: string, index: number) =>
        isRotated(word, one) || (index === at && now.length === before.length && isKept(word, one));
      return now.find(replaces) ?? word;
    });
  const specs = new Map(earlier);
  const held: InputResult[] = [];
  for (const { name, spec, task, before, now } of pairs) {
    const current = variablesOf(now);
    const names = [...variablesOf(before)]
      .filter(([key, value]) => isKept(value, current.get(key) ?? value))
      .map(([key]) => key);
    const env = before.env.map((entry) => {
      const key = names.find((one) => entry.startsWith(`${one}=`));
      return key === undefined ? entry : `${key}=${current.get(key)}`;
    });
    const { command, args, healthcheck } = before;
    const container = {
      ...before,
      env,
      command: keptWords(command, now.command),
      args: keptWords(args, now.args),
      healthcheck: healthcheck && {
        ...healthcheck,
        test: keptWords(healthcheck.test, now.healthcheck?.test),
      },
    };
    specs.set(name, { ...spec, task: { ...task, container } });
    if (names.length > 0) held.push(heldInput(name, 'variable', names));
  }
  return { specs, held };
}

/** Reports whether `now` has the current password in a place where `before` has the earlier one. */
function isReplacement(before: string, now: string, [earlier, current]: Rotation): boolean {
  if (before === earlier || before === now) return before !== now && now === current;
  // The surrounding characters must match too, because a short password can occur by chance.
  const parts = before.split(earlier);
  return parts.slice(1).some((after, index) => {
    const left = (parts[index] ?? '').slice(-CONTEXT_LENGTH);
    return left !== '' && `${now}\n`.includes(left + current + `${after}\n`.charAt(0));
  });
}

/** Reports whether `now` differs from `before` only by having a password in place of another value. */
function hasGained(before: string, now: string, password: string): boolean {
  if (before === '' || before === now) return false;
  if (now === password) return true;
  const at = password.length < MIN_EMBEDDED_LENGTH ? -1 : now.indexOf(password);
  return (
    at >= 0 &&
    before.startsWith(now.slice(0, at)) &&
    before.endsWith(now.slice(at + password.length))
  );
}

/** Finds the changed passwords by the names of their variables, and in URLs whose user and host are unchanged. */
function rotationsIn(
  before: ReadonlyMap<string, string>,
  now: ReadonlyMap<string, string>,
): Rotation[] {
  return [...before].flatMap(([name, earlier]): Rotation[] => {
    const current = now.get(name) ?? '';
    if (earlier === '' || current === '' || earlier === current) return [];
    if (PASSWORD_NAME.test(name)) return [[earlier, current]];
    const [, user, password = '', host] = URL_WITH_PASSWORD.exec(earlier) ?? [];
    const [, nextUser, next = '', nextHost] = URL_WITH_PASSWORD.exec(current) ?? [];
    return user && user === nextUser && host === nextHost && password !== next
      ? [[password, next]]
      : [];
  });
}
