import { messageOf } from '../../shared/errors.ts';
import {
  parseRangeSettings,
  RANGE_NAMES,
  type RangeSettings,
} from '../../shared/model/network/address-ranges.ts';
import { UsageError } from '../command-line/arguments.ts';
import type { Flags } from '../command-line/command.ts';

export const ADDRESS_RANGE_FLAG = {
  'address-range': {
    value: 'NAME=CIDR',
    many: true,
    about: `Set one of the cluster's address ranges: ${RANGE_NAMES.join(', ')}`,
  },
} as const satisfies Flags;

/** Parses the values of `--address-range`. */
export function addressRangesOf(values: readonly string[] = []): RangeSettings {
  const entries = values.map((value) => {
    const [, name, range] = /^([^=]+)=(.+)$/.exec(value) ?? [];
    if (name !== undefined && range !== undefined) return [name, range] as const;
    throw new UsageError(
      `invalid --address-range "${value}": expected NAME=CIDR, such as tasks=10.200.0.0/16`,
    );
  });
  const repeated = entries.find(
    ([name], index) => entries.findIndex(([other]) => other === name) < index,
  );
  if (repeated !== undefined) throw new UsageError(`--address-range sets ${repeated[0]} twice`);
  try {
    return parseRangeSettings(Object.fromEntries(entries));
  } catch (error) {
    throw new UsageError(messageOf(error));
  }
}
