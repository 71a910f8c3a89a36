import { homedir } from 'node:os';
import { messageOf, ShoalError } from '../../../shared/errors.ts';
import { exitReason, runProgram } from '../../../shared/io/run-program.ts';
import { type CredentialHelper, credentialsFrom, helperCall, helperFor } from '../credentials.ts';
import type { RegistryAuth } from '../types.ts';

/** Timeout for a credential helper. A cloud's token server can be slow just after a host boots. */
const HELPER_TIMEOUT_MS = 30_000;
const MAX_OUTPUT_BYTES = 1 << 20;

/**
 * Runs the host's credential helper for a registry, or returns undefined if none is configured. Throws `unavailable` if
 * the helper fails.
 */
export async function hostCredentials(
  host: string,
  helpers: Readonly<Record<string, CredentialHelper>>,
): Promise<RegistryAuth | undefined> {
  const helper = helperFor(host, helpers);
  if (helper === undefined) return undefined;
  const { argv, input } = helperCall(helper, host);
  try {
    return credentialsFrom(helper, await run(argv, input));
  } catch (error) {
    throw new ShoalError(
      'unavailable',
      `the credential helper ${argv[0]} for ${host} failed: ${messageOf(error)}`,
      { cause: error },
    );
  }
}

async function run([program = '', ...args]: readonly string[], input: string): Promise<string> {
  const result = await runProgram(program, args, {
    // An init system may not set HOME, which cloud tools need to find their settings.
    env: { HOME: homedir(), ...process.env },
    input,
    isUserProgram: true,
    timeoutMs: HELPER_TIMEOUT_MS,
    keepBytes: MAX_OUTPUT_BYTES,
  });
  if (result.status === 0) return result.stdout;
  // Credential helpers print errors to stdout or stderr. The stdout of a helper that was killed can contain a secret.
  const printed = result.killedBy === undefined ? `${result.stderr}${result.stdout}`.trim() : '';
  throw new Error(printed || exitReason(result));
}
