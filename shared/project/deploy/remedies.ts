import { OTHER_PLATFORM } from '../../model/replica/cause.ts';
import { type LogFault, logFault } from '../../reasons/outside.ts';

const LINE_ENDINGS = 'Convert its line endings to LF, for example with "dos2unix".';
const LOG_REMEDIES: Readonly<Record<LogFault, string>> = {
  'wrong-format': `The program is for another platform, or a script lacks its "#!" line. ${OTHER_PLATFORM}`,
  'no-interpreter': `The file exists, but its interpreter does not. If it is a script, it may have Windows line endings (CRLF). ${LINE_ENDINGS}`,
  'line-endings': `A script has Windows line endings (CRLF). ${LINE_ENDINGS}`,
};

/** Returns the remedy for a mistake that only the log of a failed task shows. */
export function logRemedy(log: string): string | undefined {
  const fault = logFault(log);
  return fault && LOG_REMEDIES[fault];
}

/** Returns a failure's message, with the remedy on a line of its own. */
export function withRemedy(reason: string, remedy: string | undefined): string {
  return remedy === undefined ? reason : `${reason}\n${remedy}`;
}
