// Removes the values of variables, which are often passwords, from the specs that a diff shows.

import type { ContainerSpecJson, ServiceSpecJson } from '../../docker/api/service-spec.ts';

/** The name and the value of a variable. */
export type NamedValue = readonly [name: string, value: string];

/** The variables that the Compose files of the two versions refer to. */
export type FileVariables = Readonly<{
  before: readonly NamedValue[];
  after: readonly NamedValue[];
}>;

type Process = Pick<ContainerSpecJson, 'Command' | 'Args' | 'Env' | 'Healthcheck'>;

/** A shorter value, such as `1` or `true`, also occurs in commands by chance. */
const MIN_LENGTH = 6;

/** Replaces the values in `environment`, commands and health checks with words that show whether they have changed. */
export function withoutValues(
  before: readonly ServiceSpecJson[],
  after: readonly ServiceSpecJson[],
  ofFiles?: FileVariables,
): [before: ServiceSpecJson[], after: ServiceSpecJson[]] {
  const hideText = textHider(
    [...(ofFiles?.before ?? []), ...before.flatMap(variablesIn)],
    [...(ofFiles?.after ?? []), ...after.flatMap(variablesIn)],
  );
  const masked = (spec: ServiceSpecJson, others: readonly ServiceSpecJson[], word: string) => {
    const other = others.find(({ Name }) => Name === spec.Name);
    const hide = <T extends Process>(owner: T, counterpart: T | undefined): T => {
      const { Command, Args, Healthcheck } = owner;
      const Env = owner.Env?.map((entry) =>
        entry.replace(/=.+/s, `=(${counterpart?.Env?.includes(entry) ? 'unchanged' : word} value)`),
      );
      return {
        ...owner,
        ...(Env && { Env }),
        ...(Command && { Command: Command.map(hideText) }),
        ...(Args && { Args: Args.map(hideText) }),
        ...(Healthcheck?.Test && {
          Healthcheck: { ...Healthcheck, Test: Healthcheck.Test.map(hideText) },
        }),
      };
    };
    const { TaskTemplate: task, PreStart } = spec;
    const ContainerSpec = hide(task.ContainerSpec ?? {}, other?.TaskTemplate.ContainerSpec);
    return {
      ...spec,
      TaskTemplate: { ...task, ContainerSpec },
      ...(PreStart && { PreStart: PreStart.map((step, at) => hide(step, other?.PreStart?.[at])) }),
    };
  };
  return [
    before.map((spec) => masked(spec, after, 'old')),
    after.map((spec) => masked(spec, before, 'new')),
  ];
}

function variablesIn({ TaskTemplate, PreStart = [] }: ServiceSpecJson): NamedValue[] {
  return [TaskTemplate.ContainerSpec, ...PreStart]
    .flatMap((one) => one?.Env ?? [])
    .map((entry) => {
      const [name = '', value = ''] = entry.split(/=(.*)/s);
      return [name, value];
    });
}

/** Returns a function that replaces each value in a text. It serves both versions, so that equal texts stay equal. */
function textHider(before: readonly NamedValue[], after: readonly NamedValue[]) {
  const namesOf = (all: readonly NamedValue[]) =>
    new Map(all.toReversed().map(([name, value]) => [value, name]));
  const [old, next] = [namesOf(before), namesOf(after)];
  const values = [...new Set([...old.keys(), ...next.keys()])]
    .filter(({ length }) => length >= MIN_LENGTH)
    .sort((a, b) => b.length - a.length);
  const wordsFor = (value: string) =>
    `(${!next.has(value) ? 'old ' : old.has(value) ? '' : 'new '}value of ${next.get(value) ?? old.get(value)})`;
  const hide = (text: string): string => {
    const value = values.find((one) => text.includes(one));
    return value === undefined ? text : text.split(value).map(hide).join(wordsFor(value));
  };
  return hide;
}
