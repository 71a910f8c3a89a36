import { ShoalError } from '../../../shared/errors.ts';
import { loadAddon } from '../../../shared/io/addon.ts';
import { acceptsConnections } from '../../../shared/io/unix-socket.ts';
import { findProgram } from '../../host/process/io/processes.ts';

/** Commands that shoald requires. Optional ones are not listed. */
const TOOLS = ['containerd', 'runc', 'ip', 'nft', 'nsenter'];

/**
 * Checks the requirements for starting shoald before anything on the host is changed. Throws `failed-precondition` with
 * a remedy.
 */
export async function preflight(flags: Readonly<{ socket: string; containerd: string }>) {
  if (process.getuid?.() !== 0)
    throw preflightError('must run as root: use sudo, or start the shoald service');
  const needed = flags.containerd === '' ? TOOLS : TOOLS.filter((tool) => tool !== 'containerd');
  const missing = needed.filter((tool) => findProgram(tool, process.env.PATH ?? '') === undefined);
  if (missing.length > 0) {
    throw preflightError(
      `cannot find ${missing.join(', ')}: run "shoal node setup", or install them`,
    );
  }
  loadAddon(); // Fails unless the native code is built.
  // Check this early. A second daemon would adopt the first one's manager and containerd before it found the socket in
  // use.
  if (await acceptsConnections(flags.socket)) {
    throw preflightError(`another daemon is listening on ${flags.socket}: stop it first`);
  }
}

function preflightError(why: string): ShoalError {
  return new ShoalError('failed-precondition', why);
}
