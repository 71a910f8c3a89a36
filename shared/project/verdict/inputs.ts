import type { InputResultJson } from '../../docker/api/release.ts';
import { printable } from '../../text/text.ts';
import { inputText } from './text.ts';

/** An input of a deployment that the client knows it does not apply, or whose newest version it could not determine. */
export type SkippedInput = Readonly<{
  service: string;
  kind: InputResultJson['Kind'];
  name: string;
  /** `not-applied` refuses the deployment. The release stores the other results in its verdict. */
  result: Exclude<InputResultJson['Result'], 'applied'>;
  /** The cause, followed by the remedy if there is one. */
  reason: string;
}>;

/** Returns a refusal for each change that the user has asked for, and that the deployment cannot apply. */
export function unappliedRefusals(skipped: readonly SkippedInput[]): string[] {
  return skipped
    .filter(({ result }) => result === 'not-applied')
    .map(({ service, kind, name, reason }) =>
      printable(`cannot apply ${inputText(kind, [name])} of ${service}: ${reason}`),
    );
}
