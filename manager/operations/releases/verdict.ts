// Collects the results of a release, and decides from them whether it has succeeded.

import {
  AddressResult,
  InputResult,
  type Release,
  type ReleaseVerdict,
} from '../../../shared/gen/shoal/v1/objects.ts';
import { inputText } from '../../../shared/project/verdict/text.ts';
import type { ReadView } from '../../store/types.ts';
import { addressResults, type Visited } from './address-results.ts';
import { type Ending, inputResults } from './input-results.ts';
import type { Failure } from './step.ts';

/** Limits the size of a release's record, whatever the size of its stack. */
const MAX_VERDICT_BYTES = 65_536;
const SEVERITIES = ['failure', 'warning', 'none'];

/** Returns the verdict of a release that ends now. `hidden` are the results for the files that volumes hide. */
export function verdictOf(
  view: ReadView,
  release: Release,
  ending: Ending,
  visited: Visited = new Map(),
  hidden: readonly InputResult[] = [],
): ReleaseVerdict {
  const { inputs: skipped = [], omitted = 0 } = release.verdict ?? {};
  return {
    inputs: [...inputResults(view, release, ending), ...hidden, ...skipped],
    addresses: addressResults(view, release, visited),
    omitted,
  };
}

/** Returns the failure of a release whose services are ready, or undefined if it has succeeded. */
export function failureOf(
  { inputs, addresses }: ReleaseVerdict,
  { atomic: undoes }: Release,
): Failure | undefined {
  const address = addresses.find(({ severity }) => severity === 'failure');
  if (address !== undefined) {
    const { service, reason, visit } = address;
    const message = `${service}: ${address.address} ${reason}`;
    return { kind: 'fail', message, service, taskId: visit?.taskId ?? '', undoes };
  }
  const input = inputs.find(({ severity }) => severity === 'failure');
  if (input === undefined) return undefined;
  const { service, kind, names, reason } = input;
  const message = `${service}: ${inputText(kind, names)} was not applied, because ${reason}`;
  return { kind: 'fail', message, service, taskId: '', undoes };
}

/** Returns a verdict as a release stores it. */
export function storedVerdict(verdict: ReleaseVerdict): ReleaseVerdict {
  const all = [...verdict.addresses, ...verdict.inputs].sort(
    (a, b) => SEVERITIES.indexOf(a.severity) - SEVERITIES.indexOf(b.severity),
  );
  const kept = new Set<AddressResult | InputResult>();
  let freeBytes = MAX_VERDICT_BYTES;
  for (const one of all) {
    const { length } = (
      'kind' in one ? InputResult.encode(one) : AddressResult.encode(one)
    ).finish();
    if (length > freeBytes) continue;
    freeBytes -= length;
    kept.add(one);
  }
  return {
    inputs: verdict.inputs.filter((one) => kept.has(one)),
    addresses: verdict.addresses.filter((one) => kept.has(one)),
    omitted: verdict.omitted + all.length - kept.size,
  };
}

/** Returns a release with the verdict of its end. */
export function withVerdict(
  view: ReadView,
  release: Release,
  ending: Ending,
  visited?: Visited,
): Release {
  return { ...release, verdict: storedVerdict(verdictOf(view, release, ending, visited)) };
}
