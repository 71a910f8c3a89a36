import { OTHER_PLATFORM } from '../../model/replica/cause.ts';
import { type LogFault, logFault } from '../../reasons/outside.ts';

const LINE_ENDINGS = 'Convert its line endings to LF, for example with "dos2unix".';
const LOG_REMEDIES: Readonly<Record<LogFault, string>> = {
  'wrong-format': `The program is for another platform, or a script lacks its "#!" line. ${OTHER_PLATFORM}`,
  'no-interpreter': `The file exists, but its interpreter does not. If it is a script, it may have Windows line endings (CRLF). ${LINE_ENDINGS}`,
  'line-endings': `A script has Windows line endings (CRLF). ${LINE_ENDINGS}`,
  'secret-missing':
    'A container has only the secrets that its service lists. Add the secret to "secrets" of this service.',
  'localhost-refused':
    'In a container, localhost is the container itself. Connect to another service by its name in the Compose file.',
  'name-unknown':
    'A service can resolve only the services with which it shares a network. Check the host name, and the "networks" of both services.',
  'read-only':
    'The path is read-only. Mount a volume or a tmpfs there, or remove ":ro" or "read_only".',
  'not-writable':
    'The container\'s user lacks the permission for that path. If it is on a volume or a bind, set "user" to its owner, or change the owner in a "pre_start" step with "user: root".',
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
