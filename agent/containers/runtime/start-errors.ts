const EXECVE_FAILED =
  /^exec(?: container process [^`]*`(.*)`)?: (No such file or directory|Exec format error|Permission denied|Operation not permitted)(\r?\n)$/;
const MOUNT_HINT =
  'Are you trying to mount a directory onto a file (or vice-versa)? Check if the specified host path exists and is the expected type';
/**
 * Replacement for an unclear crun error. crun applies the container's ulimits to itself before it writes the seccomp
 * filter to a file, so a small fsize limit makes that write fail.
 */
const FILTER_TOO_LARGE =
  'cannot write the seccomp filter: the fsize ulimit is too small (use at least 32768), or the runtime directory is full';

/**
 * Returns the reason why a process cannot start, in runc's wording and with the suffix ": unknown". The docker CLI derives its exit
 * code from this text. `program` is the first word of the command.
 */
export function startErrorMessage(message: string, program: string): string {
  const text = inRuncWording(message, program);
  if (/permission denied/i.test(text)) return text;
  // Append the same hints as dockerd. The "permission denied" suffix makes the docker CLI exit with 126.
  if (/is a directory/i.test(text)) return `${text}: permission denied`;
  return /not a directory/i.test(text) ? `${text}: ${MOUNT_HINT}` : text;
}

function inRuncWording(message: string, program: string): string {
  const text = message.trim().replace(/: unknown$/, '');
  const [, before = '', action, reason = ''] =
    /^(.*OCI runtime (create|start|exec) failed: )(.*)$/s.exec(text) ?? [];
  const own = crunReason(reason, program);
  if (own === undefined) return `${text}: unknown`;
  const verb = action === 'exec' ? 'exec failed' : 'runc create failed';
  return `${before}${verb}: unable to start container process: ${own}: unknown`;
}

/**
 * Matches the errors that crun 1.8 and crun 1.21 or later report for a program that cannot be run. The capture group is
 * the errno description.
 */
const BAD_PROGRAM =
  /^(?:executable file `.*` not found[^:]*|cannot find `` in \$PATH|open executable|(?:cannot )?open `.*`|the path `.*` (?:exists but it is not executable|is not a regular file)): ([^:]*)$/s;

/** Returns undefined for a message that needs no translation. */
function crunReason(reason: string, program: string): string | undefined {
  if (reason.startsWith('write to seccomp fd')) return FILTER_TOO_LARGE;
  const [, directory, why] = /^chdir(?: to)? `(.*)`: (.*)$/.exec(reason) ?? [];
  if (directory !== undefined && why !== undefined) {
    return `chdir to cwd ("${directory}") set in config.json failed: ${why.toLowerCase()}`;
  }
  const errno = BAD_PROGRAM.exec(reason)?.[1]?.trim().toLowerCase();
  // crun uses the same message for any file that it cannot open, so check that the message names the program.
  const name = program.split('/').at(-1);
  const isOtherFile = /^(cannot )?open `/.test(reason) && !reason.includes(`${name}\``);
  if (errno === undefined || isOtherFile) return undefined;
  const quoted = `exec: ${JSON.stringify(program)}`;
  if (!program.includes('/')) return `${quoted}: executable file not found in $PATH`;
  if (/^(permission denied|operation not permitted)$/.test(errno)) {
    return `${quoted}: permission denied`;
  }
  return `${quoted}: stat ${program}: ${errno}`;
}

/**
 * Replaces crun's message about a failed execve with runc's message. Returns undefined for any other output. For an
 * exec, crun's message omits the program's path, so `program` is inserted.
 */
export function plainExecError(output: string, program = ''): string | undefined {
  const [, path = program, reason, end] = EXECVE_FAILED.exec(output) ?? [];
  return reason === undefined ? undefined : `exec ${path}: ${reason.toLowerCase()}${end}`;
}
