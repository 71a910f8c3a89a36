import type {
  DatabaseAccountJson,
  StackValuesJson,
  ValueHistoryJson,
} from '../../../../shared/docker/api/stack-values.ts';
import {
  StackValues,
  type StackValuesResponse,
  type ValueHistory,
} from '../../../../shared/gen/shoal/v1/releases.ts';
import { base64, exact, flag, mapOf, textMap, texts } from '../../../../shared/json/codec.ts';
import { json } from '../../http/http.ts';
import type { Route } from '../../http/router.ts';
import type { EngineDeps } from '../deps.ts';

const changeBody = exact<
  Omit<StackValues, 'outsideData' | 'listed' | 'former' | 'passwords'> & {
    replaced: Record<string, string>;
    unset: string[];
    ifAbsent: boolean;
  }
>({
  variables: ['Variables', textMap],
  files: ['Files', mapOf(base64)],
  logins: ['Logins', textMap],
  generated: ['Generated', texts],
  imported: ['Imported', texts],
  rotated: ['Rotated', texts],
  replaced: ['Replaced', textMap],
  unset: ['Unset', texts],
  ifAbsent: ['IfAbsent', flag],
});

/** Routes for the stored values of a stack. Docker has no equivalent. */
export function stackValueRoutes({ access }: Pick<EngineDeps, 'access'>): Route[] {
  return [
    [
      'GET /stacks/{name}/values',
      async ({ caller, params, signal }) => {
        const request = { stack: params.name ?? '' };
        return json(valuesJson(await access.control(caller).getStackValues(request, signal)));
      },
    ],
    [
      'POST /stacks/{name}/values',
      async (call) => {
        const { unset, ifAbsent, replaced, ...given } = changeBody.decode(await call.json(), '');
        const former = Object.entries(replaced).map(([name, value]) => ({
          name,
          value: Buffer.from(value),
        }));
        const set = StackValues.fromPartial({ ...given, former });
        const request = { stack: call.params.name ?? '', set, unset, ifAbsent };
        const control = access.control(call.caller);
        const { revision } = await control.updateStackValues(request, call.signal);
        return json({ Revision: revision });
      },
    ],
  ];
}

function valuesJson({
  values = StackValues.create(),
  utf8Copy,
  revision,
  obstacle,
  hasVariableList,
  history,
}: StackValuesResponse): StackValuesJson {
  const names = Object.keys({ ...values.variables, ...values.files });
  return {
    Revision: revision,
    Variables: values.variables,
    Files: inBase64(values.files),
    ...(utf8Copy && { Utf8Files: inBase64(utf8Copy.files) }),
    Logins: values.logins,
    Generated: values.generated,
    Imported: values.imported,
    ...(hasVariableList && { Legacy: names.filter((name) => !values.listed.includes(name)) }),
    ...(values.rotated.length > 0 && { Rotated: values.rotated }),
    ...(history && { History: historyJson(history) }),
    ...(obstacle !== '' && { Obstacle: obstacle }),
  };
}

function historyJson({ changes, accounts }: ValueHistory): ValueHistoryJson {
  return {
    Changes: changes.map(({ name, atMs, isReverted }) => ({
      Name: name,
      At: new Date(atMs).toISOString(),
      Reverted: isReverted,
    })),
    Accounts: accounts.map(({ service, user, variables, state, problem }) => ({
      Service: service,
      User: user,
      Variables: variables,
      ...(state !== '' && { State: state as NonNullable<DatabaseAccountJson['State']> }),
      ...(problem !== '' && { Problem: problem }),
    })),
  };
}

function inBase64(files: Readonly<Record<string, Buffer>>): Record<string, string> {
  return Object.fromEntries(
    Object.entries(files).map(([name, data]) => [name, data.toString('base64')]),
  );
}
