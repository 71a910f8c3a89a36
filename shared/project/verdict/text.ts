// Renders the verdict of a release for the history, the status and the dashboard.

import type {
  AddressResultJson,
  InputResultJson,
  ReleaseJson,
  ResultSeverity,
  VerdictJson,
} from '../../docker/api/release.ts';
import { printable } from '../../text/text.ts';

type Result = InputResultJson['Result'] | AddressResultJson['Result'];

/** The inputs or addresses that have the same result for the same reason. */
export type VerdictLine = Readonly<{ result: Result; severity: ResultSeverity; text: string }>;

const MAX_LISTED = 6;
const HEADINGS: Readonly<Record<Result, string>> = {
  applied: 'Applied',
  held: 'Held',
  'not-applied': 'Not applied',
  responded: 'Responded',
  failed: 'Failed',
  unchecked: 'Not checked',
};

function listed(items: readonly string[], separator: string): string {
  const more = items.length > MAX_LISTED ? ` and ${items.length - MAX_LISTED} more` : '';
  return items.slice(0, MAX_LISTED).join(separator) + more;
}

/** Names inputs, such as `variables A, B`. */
export function inputText(kind: string, names: readonly string[]): string {
  return `${kind}${names.length === 1 ? '' : 's'} ${listed(names, ', ')}`;
}

/** Returns the state of a release, with what limits a success. */
export function stateText({
  State,
  Modified,
  Verdict,
  RevertedTo,
}: Pick<ReleaseJson, 'State' | 'Modified' | 'Verdict' | 'RevertedTo'>): string {
  const warnings = State === 'deployed' ? warningsIn(Verdict) : [];
  const has = (result: Result) => warnings.some(({ Result }) => Result === result);
  return [
    State,
    (has('not-applied') || has('held')) && 'partly applied',
    has('failed') && 'address failed',
    has('unchecked') && 'not fully checked',
    RevertedTo !== undefined && `back at release ${RevertedTo}`,
    Modified.length > 0 && 'modified',
  ]
    .filter(Boolean)
    .join(', ');
}

/** Returns the results that did not fail the release, but are no success either. */
export function warningsIn(
  verdict: VerdictJson | undefined,
): (InputResultJson | AddressResultJson)[] {
  const { Inputs = [], Addresses = [] } = verdict ?? {};
  return [...Inputs, ...Addresses].filter(({ Severity }) => Severity === 'warning');
}

/** Returns all results, the inputs first. */
export function verdictLines(verdict: VerdictJson | undefined): VerdictLine[] {
  const { Inputs = [], Addresses = [], Omitted } = verdict ?? {};
  const subjectOf = (one: InputResultJson | AddressResultJson) =>
    'Kind' in one
      ? `${inputText(one.Kind, one.Names)} of ${one.Service}`
      : `${one.Address}${one.Visit?.Status && !one.Reason ? ` with status ${one.Visit.Status}` : ''}`;
  const groups = Map.groupBy([...Inputs, ...Addresses], (one) => `${one.Result} ${one.Reason}`);
  const lines = [...groups.values()].flatMap((group): VerdictLine[] => {
    const [first] = group;
    if (first === undefined) return [];
    const { Result: result, Severity: severity, Reason } = first;
    const text = `${HEADINGS[result]}: ${listed(group.map(subjectOf), '; ')}${Reason && ` (${Reason})`}`;
    return [{ result, severity, text: printable(text) }];
  });
  const rest = `${Omitted} further results were not stored, because the stack is too large`;
  return Omitted ? [...lines, { result: 'unchecked', severity: 'none', text: rest }] : lines;
}

/** Returns the lines about held inputs, and about the results that need attention. */
export function verdictRemarks(verdict: VerdictJson | undefined): string[] {
  return verdictLines(verdict)
    .filter(({ result, severity }) => severity !== 'none' || result === 'held')
    .map(({ text }) => text);
}
